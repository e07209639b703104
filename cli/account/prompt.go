// Package account has the commands that manage a cluster's users and the caller's saved logins.
package account

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/moby/term"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

func hasTerminal() bool { return term.IsTerminal(os.Stdin.Fd()) }

func ask(ctx context.Context, question string) (string, error) {
	return cmdline.Ask(ctx, os.Stdin, cli.Messages(ctx), question)
}

// askSecret is like ask, but the terminal doesn't show what is typed.
func askSecret(ctx context.Context, question string) (string, error) {
	state, err := term.SaveState(os.Stdin.Fd())
	if err == nil {
		err = term.DisableEcho(os.Stdin.Fd(), state)
	}
	if err != nil {
		return "", fmt.Errorf("hide the secret while you type it: %w", err)
	}
	defer fmt.Fprintln(cli.Messages(ctx))
	defer term.RestoreTerminal(os.Stdin.Fd(), state) //nolint:errcheck // it fails only if the terminal is gone
	return ask(ctx, question)
}

// readText returns a file's text. The path "-" is the standard input.
func readText(path string) (string, error) {
	text, err := textfile.ReadArgument(path, os.Stdin)
	return string(text), err
}

// readSecret returns the only line of a file.
func readSecret(path string) (string, error) {
	text, err := readText(path)
	secret := strings.TrimRight(text, "\r\n")
	if err == nil && (secret == "" || strings.ContainsAny(secret, "\r\n\x00")) {
		err = errors.New(path + " must have one line of UTF-8 text")
	}
	if err != nil {
		return "", fmt.Errorf("read the secret: %w", err)
	}
	return secret, nil
}
