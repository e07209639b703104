// Package account has the commands that manage a cluster's users and the caller's saved logins.
package account

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/moby/term"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

func hasTerminal() bool { return term.IsTerminal(os.Stdin.Fd()) }

// ask prints a question, and returns the next line of the standard input.
func ask(ctx context.Context, question string) (string, error) {
	fmt.Fprint(cli.Messages(ctx), question)
	type result struct {
		line string
		err  error
	}
	answer := make(chan result, 1)
	go func() {
		line, err := readLine()
		answer <- result{line, err}
	}()
	select {
	case r := <-answer:
		return r.line, r.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// readLine reads one byte at a time, so that it doesn't consume the next answer.
func readLine() (string, error) {
	var line []byte
	for b := make([]byte, 1); ; line = append(line, b[0]) {
		_, err := io.ReadFull(os.Stdin, b)
		switch {
		case err != nil && len(line) == 0:
			return "", fmt.Errorf("read your answer: %w", err)
		case err != nil || b[0] == '\n':
			return strings.TrimSuffix(string(line), "\r"), nil
		}
	}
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
