package main

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
)

// unlimitedUses is the value of --uses for a token that any number of agents can use.
const unlimitedUses = "unlimited"

// masterTokenTTL is short, because whoever redeems a master's join token controls the cluster.
const masterTokenTTL = time.Hour

func newClusterToken(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Create a token that lets machines join", Args: cli.Args(cobra.NoArgs),
		Long: `Prints a token for ` + "`mezzo cluster join`" + `. A machine that joins with it runs an agent. With --master, the token is for one machine,
which also runs a master and a job scheduler. Any administrator can create tokens, from any machine.

Keep tokens secret: an agent gets tasks and their secrets, and a master controls the cluster. The masters store only a hash, so a token
can't be shown again. Machines that have joined don't need their token anymore, and stay when it expires.`,
		Example: "  mezzo cluster token\n  mezzo cluster token --master\n  mezzo cluster token --uses unlimited --ttl 8760h >join-token",
	}
	master := cmd.Flags().Bool("master", false, "create a single-use token for a master")
	uses := cmd.Flags().String("uses", "", "how many agents can join: a `number` up to 1000, or unlimited (default 100)")
	ttl := cmd.Flags().Duration("ttl", 0, "how long machines can join with the token (default 24h, or 1h with --master)")
	connect := clusteradmin.DocumentClient(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		options := tokenOptions(*master, *uses)
		if cmd.Flags().Changed("ttl") {
			options.TTL = *ttl
		}
		if err := options.Validate(); err != nil {
			return cli.UsageError{Err: err}
		}
		c, err := connect()
		if err != nil {
			return err
		}
		defer c.Masters.Close()
		token, err := bootstrap.CreateToken(cmd.Context(), c, options)
		if err != nil {
			return fmt.Errorf("create token: %w", err)
		}
		return printToken(o, cmd, token, options.Uses)
	}
	cmd.AddCommand(newClusterTokenList(o), newClusterTokenRevoke(o))
	return cli.ForAdministrators(cmd)
}

// tokenOptions converts the flags to token options. It doesn't validate them.
func tokenOptions(master bool, uses string) bootstrap.TokenOptions {
	options := bootstrap.DefaultTokenOptions()
	if master {
		options = bootstrap.TokenOptions{Role: join.MasterRole, Uses: 1, TTL: masterTokenTTL}
	}
	switch uses {
	case "":
	case unlimitedUses:
		options.Uses = join.Unlimited
	default:
		number, _ := strconv.Atoi(uses)
		options.Uses = cmp.Or(number, -1) // 0 or a typo becomes the invalid -1, so that it can't mean unlimited
	}
	return options
}

func printToken(o *cli.Options, cmd *cobra.Command, t *bootstrap.Token, uses int) error {
	if o.Output == "json" {
		return o.Print(cmd.OutOrStdout(), cli.Rows{Value: map[string]any{
			"token": t.String(), "id": t.ID, "role": t.Role, "uses": uses, "expires": t.Expires, "fingerprint": t.Fingerprint,
		}})
	}
	machines := fmt.Sprintf("up to %d agents", uses)
	switch uses {
	case join.Unlimited:
		machines = "any number of agents"
	case 1:
		machines = "one " + string(t.Role)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Created token %s for %s. Pass it to `mezzo cluster join` before %s.\n", t.ID, machines, t.Expires.Format(time.RFC3339))
	_, err := fmt.Fprintln(cmd.OutOrStdout(), t)
	return err
}

func newClusterTokenList(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "List the tokens and how often they were used", Args: cli.Args(cobra.NoArgs),
		Long:    "Lists the tokens, without their secrets. The uses of an unlimited token aren't counted, but the audit log has them.",
		Example: "  mezzo cluster token list",
	}
	connect := clusteradmin.DocumentClient(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := connect()
		if err != nil {
			return err
		}
		defer c.Masters.Close()
		tokens, err := bootstrap.ListTokens(cmd.Context(), c)
		if err != nil {
			return fmt.Errorf("list tokens: %w", err)
		}
		rows := cli.Rows{Header: []string{"id", "for", "state", "used", "expires"}, Value: tokens, Empty: "No tokens. Create one with `mezzo cluster token`."}
		for _, t := range tokens {
			used := fmt.Sprintf("%d of %d", len(t.UsedBy), t.Uses)
			if t.Uses == join.Unlimited {
				used = unlimitedUses
			}
			rows.Cells = append(rows.Cells, []string{t.ID, string(t.Role), string(t.State), used, t.Expires.Format(time.RFC3339)})
		}
		return o.Print(cmd.OutOrStdout(), rows)
	}
	return cmd
}

func newClusterTokenRevoke(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "revoke ID", Short: "Keep more machines from joining with a token", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long:    "Revokes a token, given its ID or the whole token. Machines that have joined with it stay; remove them with `mezzo cluster leave`.",
		Example: "  mezzo cluster token revoke 3fa1c09b77e2",
	}
	connect := clusteradmin.DocumentClient(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		c, err := connect()
		if err != nil {
			return err
		}
		defer c.Masters.Close()
		id, err := bootstrap.RevokeToken(cmd.Context(), c, strings.Join(a, ""))
		if err != nil {
			return fmt.Errorf("revoke token: %w", err)
		}
		if o.Output == "json" {
			return o.Print(cmd.OutOrStdout(), cli.Rows{Value: map[string]any{"id": id, "state": bootstrap.Revoked}})
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Revoked token %s. Machines that have joined with it stay in the cluster.\n", id)
		return err
	}
	return cmd
}
