package account

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

// Connector adds the --recover flag to a command. The command calls the returned function at run time to connect to the cluster.
type Connector func(*cli.Options, *cobra.Command) func() (replica.Client, error)

type userCommands struct {
	options *cli.Options
	connect Connector
}

// NewUser returns the command `mezzo user`.
func NewUser(o *cli.Options, connect Connector) *cobra.Command {
	cmd := &cobra.Command{
		Use: "user", Short: "Manage the cluster's users", GroupID: "work",
		Long: `Manages the users that masters with the block authentication "shared" accept. The masters store only hashes of the secrets.
A change applies to the whole cluster at once. To give a user rights, name them in a team, with 'mezzo team apply'.`,
		Example: "  mezzo user add alice\n  mezzo user list\n  mezzo user remove alice",
	}
	u := userCommands{o, connect}
	cmd.AddCommand(u.newAdd(), u.newAddFramework(), u.newImport(), u.newPasswd(), u.newGroups(), u.newRemove(), u.newList())
	return cli.ForAdministrators(cmd)
}

// running sets cmd.RunE to a function that connects to the cluster and then calls the callback. It returns cmd.
func (u userCommands) running(cmd *cobra.Command, run func(d directory, args []string) error) *cobra.Command {
	connect := u.connect(u.options, cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		documents, err := connect()
		if err != nil {
			return err
		}
		defer documents.Masters.Close()
		d := directory{documents: documents}
		if !cmd.Flags().Changed("recover") {
			who, err := d.client().Identity(cmd.Context())
			if err != nil {
				return err
			}
			d.caller = who.Principal
		}
		return run(d, args)
	}
	return cmd
}

func (u userCommands) report(cmd *cobra.Command, value any, sentences ...string) error {
	return u.options.Print(cmd.OutOrStdout(), cli.Rows{Notes: sentences, Value: value})
}

func (u userCommands) newGroups() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set-groups NAME [GROUP...]", Short: "Replace a user's groups", Args: cli.Args(cobra.MinimumNArgs(1)),
		Example: "  mezzo user set-groups alice web ops\n  mezzo user set-groups alice    # no groups",
	}
	return u.running(cmd, func(d directory, args []string) error {
		name := args[0]
		groups, err := cleanGroups(args[1:])
		if err != nil {
			return cli.UsageError{Err: err}
		}
		err = d.edit(cmd.Context(), "set the groups of user "+name, func(users map[string]user.User, _ team.Document) error {
			old, found := users[name]
			if !found {
				return noSuchUser(name, users)
			}
			users[name] = user.User{Hash: old.Hash, Groups: groups}
			return nil
		})
		if err != nil {
			return err
		}
		return u.report(cmd, map[string]any{"name": name, "groups": append([]string{}, groups...)}, "Set the groups of "+name+".")
	})
}

func (u userCommands) newRemove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "remove NAME", Short: "Remove a user", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Removes a user, and ends their browser sessions and open streams. The jobs that they have started keep running. You can't
remove yourself, or the last user who is an administrator.`,
		Example: "  mezzo user remove alice",
	}
	return u.running(cmd, func(d directory, args []string) error {
		name := args[0]
		if name == d.caller {
			return errors.New("you can't remove yourself; ask another administrator")
		}
		var places []string
		err := d.edit(cmd.Context(), "remove user "+name, func(users map[string]user.User, teams team.Document) error {
			if _, found := users[name]; !found {
				return noSuchUser(name, users)
			}
			delete(users, name)
			places = mentions(name, teams)
			return nil
		})
		if err != nil {
			return err
		}
		sentences := []string{"Removed " + name + "."}
		if len(places) > 0 {
			sentences = append(sentences, fmt.Sprintf("The name is still listed in %s. Take it out with 'mezzo team apply', "+
				"or a new user with this name gets the same rights.", display.List(places)))
		}
		if d.hasCredentialsFile(cmd.Context()) {
			cmd.PrintErrf("The masters also have a credentials_file. If that lists %s, remove the entry on every machine.\n", name)
		}
		return u.report(cmd, map[string]any{"name": name, "still_listed_in": append([]string{}, places...)}, sentences...)
	})
}

// listedUser is a user in the output of `mezzo user list`.
type listedUser struct {
	Name   string   `json:"name"`
	Groups []string `json:"groups"`
	Teams  []string `json:"teams"`
	Admin  bool     `json:"admin"`
}

func (u userCommands) newList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the users, with their groups and teams", Args: cli.Args(cobra.NoArgs), Example: "  mezzo user list"}
	return u.running(cmd, func(d directory, _ []string) error {
		logins, err := fetch[user.Logins](cmd.Context(), d, replica.Logins)
		if err != nil {
			return err
		}
		teams, err := fetch[team.Document](cmd.Context(), d, replica.Teams)
		if err != nil {
			return err
		}
		all := []listedUser{}
		r := cli.Rows{Header: []string{"name", "groups", "teams", "admin"}, Empty: "There are no users. Add one with 'mezzo user add NAME'."}
		for _, name := range slices.Sorted(maps.Keys(logins.Users)) {
			one := logins.Users[name]
			listed := listedUser{name, append([]string{}, one.Groups...), teamsOf(name, one, teams), isAdministrator(name, one, teams)}
			all = append(all, listed)
			r.Cells = append(r.Cells, []string{name, strings.Join(listed.Groups, ", "), strings.Join(listed.Teams, ", "), cli.Yes(listed.Admin)})
		}
		r.Value = all
		return u.options.Print(cmd.OutOrStdout(), r)
	})
}
