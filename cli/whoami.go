package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
)

func newWhoami(o *Options) *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show who you are logged in as", GroupID: "work", Args: Args(cobra.NoArgs),
		Long:    "Shows your principal and groups as policies see them, and when your credentials expire.",
		Example: "  mezzo whoami\n  mezzo whoami -o json    # with claims",
		RunE: func(cmd *cobra.Command, _ []string) error {
			who, err := o.identity(cmd.Context())
			if err != nil {
				return err
			}
			r := Rows{Header: []string{"principal", "groups", "expires"}, Empty: "The master doesn't authenticate its clients.", Value: who}
			expires := "never"
			if !who.Expires.IsZero() {
				expires = who.Expires.Local().Format(time.DateTime)
			}
			if who.Principal != "" {
				r.Cells = [][]string{{who.Principal, strings.Join(who.Groups, ", "), expires}}
			}
			return o.Print(cmd.OutOrStdout(), r)
		},
	}
}

func (o *Options) identity(ctx context.Context) (client.Identity, error) {
	c, err := o.Client()
	if err != nil {
		return client.Identity{}, err
	}
	defer c.Close()
	return c.Identity(ctx)
}

// ownName returns the principal that the master knows the user as. If it can't find out, it returns --principal, and leaves
// errors to the command's next request.
func (o *Options) ownName(ctx context.Context) string { return o.nameFrom(ctx, o.identity) }

// nameFrom is like ownName, for a command that has a client already. That saves a connection.
func (o *Options) nameFrom(ctx context.Context, identity func(context.Context) (client.Identity, error)) string {
	if _, saved, _ := o.Logins.Saved(); saved || o.Login.Principal+o.Login.TokenFile+o.Login.CertFile != "" {
		if who, err := identity(ctx); err == nil && who.Principal != "" {
			return who.Principal
		}
	}
	return o.Login.Principal
}
