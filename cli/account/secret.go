package account

import (
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
)

// minSecret is the minimum length of a user-chosen secret, in characters.
const minSecret = 8

// secretFlags say where a user's new secret comes from.
type secretFlags struct {
	ask  bool
	file string
}

func (f *secretFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.ask, "ask", false, "ask for the new secret, instead of making a random one")
	cmd.Flags().StringVar(&f.file, "from-file", "", "read the new secret from this `FILE`; - is the standard input")
}

type newSecret struct {
	text   string
	hash   user.Hash
	random bool
}

func (f *secretFlags) get(ctx context.Context) (s newSecret, err error) {
	switch {
	case f.ask && f.file != "":
		return s, cli.UsageError{Err: errors.New("pass either --ask or --from-file, not both")}
	case f.ask:
		s.text, err = askTwice(ctx)
	case f.file != "":
		s.text, err = readSecret(f.file)
	default:
		s.text, s.hash = user.NewSecret()
		s.random = true
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if utf8.RuneCountInString(s.text) < minSecret {
		return s, fmt.Errorf("a secret needs at least %d characters", minSecret)
	}
	s.hash = user.SlowHash(s.text)
	return s, nil
}

func askTwice(ctx context.Context) (string, error) {
	if !hasTerminal() {
		return "", cli.UsageError{Err: errors.New("--ask needs a terminal; use --from-file instead")}
	}
	first, err := askSecret(ctx, "New secret: ")
	if err != nil {
		return "", err
	}
	second, err := askSecret(ctx, "Repeat it: ")
	if err == nil && first != second {
		err = errors.New("the two secrets differ; nothing has changed")
	}
	return first, err
}

// show prints the result. Without -o json, only a generated secret goes to stdout, so that scripts can capture it.
func (s newSecret) show(cmd *cobra.Command, o *cli.Options, name, done string) error {
	shown := ""
	if s.random {
		shown, done = s.text, done+" This is the secret, which can't be shown again:"
	}
	if o.Output == "json" {
		return cmdline.PrintJSON(cmd.OutOrStdout(), struct {
			Name   string `json:"name"`
			Secret string `json:"secret,omitempty"`
		}{name, shown})
	}
	cmd.PrintErrln(done)
	if !s.random {
		return nil
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), shown)
	return err
}
