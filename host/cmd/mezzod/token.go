package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

func newTLSToken(o *cli.Options) *cobra.Command {
	var ttl time.Duration
	cmd := &cobra.Command{
		Use: "token [FILE]", Short: "Create a token that lets agents join", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Prints a join token. Until it expires, any number of agents can trade it for certificates of their own, with any master. Give
it to them as join_token_file or join_token, in place of a tls block. Keep it secret: whoever has it can join, and gets tasks.

Run this on a master, as a user who can read the join_key_file in its configuration (default: /etc/mezzo/master.hcl). The master
doesn't have to be running. To revoke a token, add its ID to revoked_join_tokens on all masters, and restart them.`,
		Example: "  mezzo tls token --ttl 720h >join-token",
		RunE: func(cmd *cobra.Command, a []string) error {
			if ttl < time.Second {
				return cli.UsageError{Err: errors.New("--ttl must be at least 1s")}
			}
			file := append(a, "/etc/mezzo/master.hcl")[0]
			s, err := config.Load(file)
			if err != nil {
				return err
			}
			if s.Master == nil || s.Master.JoinKeyFile == "" {
				return fmt.Errorf("%s has no master block with join_key_file: see docs/reference/certificates.md#without-cluster-init", file)
			}
			authority, err := tlsconfig.JoinAuthority(s.Master)
			if err != nil {
				return err
			}
			token, err := authority.NewToken(time.Now().Add(ttl))
			if err != nil {
				return fmt.Errorf("create token: %w", err)
			}
			if o.Output == "json" {
				return o.Print(cmd.OutOrStdout(), cli.Rows{Value: token})
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "Created token %s, which expires at %s.\n", token.ID, token.Expires.Format(time.RFC3339))
			_, err = fmt.Fprintln(cmd.OutOrStdout(), token.Text)
			return err
		},
	}
	cmd.Flags().DurationVar(&ttl, "ttl", 24*time.Hour, "how long agents can join with the token")
	return cmd
}
