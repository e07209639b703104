package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const (
	tokenVariable = "MEZZO_JOIN_TOKEN" //nolint:gosec // this is the variable's name, not a secret
	// maxTokenFile limits the size of a token file. Real tokens are far smaller.
	maxTokenFile = 64 << 10
)

const clusterJoinHelp = `Adds this machine to a cluster, with a token from 'mezzo cluster init' or 'mezzo cluster token'. The machine runs an agent.
With a token for a master, it also runs a master and a job scheduler.

Other users of the machine can see a command's arguments. To hide the token from them, pass it in a file or in ` + tokenVariable + `.
The command never stores the token, and a machine that has joined needs none.

` + setUpHelp

func newClusterJoin(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "join [TOKEN]", Short: "Add this machine to a cluster", Long: clusterJoinHelp, Args: cobra.ArbitraryArgs,
		Example: "  mezzo cluster join TOKEN --address 10.0.0.2\n  mezzo cluster join --join-token-file - --attribute rack=r7 <token",
	}
	flags := addSetUpFlags(cmd, "the masters'")
	file := cmd.Flags().String("join-token-file", "", "read the token from this `FILE`, or from standard input if it's -")
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		m, err := flags.open(cmd, o, flags.describeJoin)
		if err != nil {
			return err
		}
		token, err := readJoinToken(cmd.InOrStdin(), strings.Join(a, ""), *file) // pasting may split a token into several arguments
		if err != nil {
			return err
		}
		return m.Join(cmd.Context(), token, flags.Options)
	}
	return cmd
}

// readJoinToken returns the token from the argument, the file or the environment, or nil if there is none.
func readJoinToken(stdin io.Reader, argument, file string) (*bootstrap.Token, error) {
	text := os.Getenv(tokenVariable)
	_ = os.Unsetenv(tokenVariable) // plugins and tasks must not inherit it
	switch {
	case argument != "" && file != "":
		return nil, cli.UsageError{Err: errors.New("pass either a token or --join-token-file, not both")}
	case argument == "-" || file == "-":
		return parseJoinToken(stdin)
	case argument != "":
		text = argument
	case file != "":
		f, err := os.Open(file)
		if err != nil {
			return nil, fmt.Errorf("read --join-token-file: %w", err)
		}
		defer f.Close()
		return parseJoinToken(f)
	case text == "":
		return nil, nil
	}
	return bootstrap.ParseToken(text)
}

func parseJoinToken(r io.Reader) (*bootstrap.Token, error) {
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), maxTokenFile))
	if err != nil {
		return nil, fmt.Errorf("read the token: %w", err)
	}
	return bootstrap.ParseToken(string(text))
}

func (s *setUpFlags) describeJoin(r machine.Result) string {
	if !r.New {
		return describeMember(r)
	}
	text := "This machine has joined the cluster, and runs an agent.\n"
	if r.Kind == machine.MasterKind {
		text = "This machine has joined the cluster, and runs a master, a job scheduler and an agent.\n"
	}
	text += majorityNote(r) + fmt.Sprintf("To use the cluster from here, run:\n\n  mezzo login %s --fingerprint %s\n", r.Masters[0], r.Fingerprint)
	return text + s.describeTrial(r.Findings)
}

// majorityNote returns a warning line if a new master has made the number of masters even. Otherwise, it returns "".
func majorityNote(r machine.Result) string {
	if r.Kind != machine.MasterKind || len(r.Masters)%2 != 0 {
		return ""
	}
	return fmt.Sprintf("There are now %d masters, and no more of them can fail than before. Add another.\n", len(r.Masters))
}
