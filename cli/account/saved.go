package account

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
)

// listedLogin is a saved login without its secrets.
type listedLogin struct {
	Name        string   `json:"name"`
	Current     bool     `json:"current"`
	Principal   string   `json:"principal"`
	Masters     []string `json:"masters"`
	Fingerprint string   `json:"fingerprint,omitempty"`
}

func describe(l savedlogin.Login, current bool) listedLogin {
	return listedLogin{Name: l.Name, Current: current, Principal: l.Principal, Masters: l.Masters, Fingerprint: fingerprintOf(l.CA)}
}

func completeName(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return savedlogin.Names(), cobra.ShellCompDirectiveNoFileComp
}

func newList(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List your saved logins", Args: cli.Args(cobra.NoArgs),
		Example: "  mezzo login list\n  mezzo login list -o wide    # with the fingerprint that others need",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := []listedLogin{}
			r := cli.Rows{
				Header: []string{"name", "current", "principal", "masters", "fingerprint"}, Details: 1,
				Empty: "You have no saved logins. Add one with 'mezzo login ADDRESS'.",
			}
			for _, name := range savedlogin.Names() {
				l, err := savedlogin.Load(name)
				if err != nil {
					cmd.PrintErrln("mezzo:", err)
					continue
				}
				listed := describe(l, name == savedlogin.Current())
				all = append(all, listed)
				masters := strings.ReplaceAll(strings.Join(l.Masters, ","), "https://", "")
				r.Cells = append(r.Cells, []string{name, cli.Yes(listed.Current), l.Principal, masters, listed.Fingerprint})
			}
			r.Value = all
			return o.Print(cmd.OutOrStdout(), r)
		},
	}
}

func newUse(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Switch to another saved login", Args: cli.Args(cobra.ExactArgs(1)), ValidArgsFunction: completeName,
		Example: "  mezzo login use prod\n  mezzo ps --login staging    # for one command",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := savedlogin.Use(args[0]); err != nil {
				return err
			}
			warnOfVariables(cmd)
			done := fmt.Sprintf("Commands now use the login %q.", args[0])
			return o.Print(cmd.OutOrStdout(), cli.Rows{Notes: []string{done}, Value: map[string]string{"current": args[0]}})
		},
	}
}

// NewLogout returns the command `mezzo logout`.
func NewLogout(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "logout [NAME]", Short: "Delete a saved login", GroupID: "work", Args: cli.Args(cobra.MaximumNArgs(1)), ValidArgsFunction: completeName,
		Long: `Deletes a saved login from this machine: the one that commands use, unless you name another. The secret stays valid, and
you need it to log in again.`,
		Example: "  mezzo logout\n  mezzo logout staging\n  mezzo logout --all",
	}
	all := cmd.Flags().Bool("all", false, "delete all of your saved logins")
	cmd.RunE = func(_ *cobra.Command, names []string) error {
		switch {
		case *all && len(names) > 0:
			return cli.UsageError{Err: errors.New("pass either NAME or --all, not both")}
		case *all:
			names = savedlogin.Names()
		case len(names) == 0:
			l, found, err := o.Logins.Saved()
			if err != nil {
				return err
			}
			if found {
				names = []string{l.Name}
			}
		}
		return logOut(cmd, o, names)
	}
	return cmd
}

func logOut(cmd *cobra.Command, o *cli.Options, names []string) error {
	r := cli.Rows{Value: map[string][]string{"deleted": append([]string{}, names...)}}
	for _, name := range names {
		if err := savedlogin.Remove(name); err != nil {
			return err
		}
		r.Notes = append(r.Notes, fmt.Sprintf("Deleted the login %q.", name))
	}
	if len(names) == 0 {
		r.Empty = "You aren't logged in."
	}
	if savedlogin.Current() == "" && len(savedlogin.Names()) > 0 {
		r.Notes = append(r.Notes, "To choose one of your other logins, run 'mezzo login use NAME'.")
	}
	return o.Print(cmd.OutOrStdout(), r)
}
