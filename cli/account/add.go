package account

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
)

const forTeamUsage = "allow the name of a team; such a login has the team's rights"

func (u userCommands) newAdd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add a user", Args: cli.Args(cobra.ExactArgs(1)),
		Long:    "Adds a user, and prints a random secret for them. They then run 'mezzo login'.",
		Example: "  mezzo user add alice --group web\n  mezzo user add bob --ask",
	}
	var source secretFlags
	source.add(cmd)
	given := cmd.Flags().StringSlice("group", nil, "put the user into this `GROUP`; can be repeated")
	forTeam := cmd.Flags().Bool("for-team", false, forTeamUsage)
	return u.running(cmd, func(d directory, args []string) error {
		name := args[0]
		if err := checkName(name); err != nil {
			return cli.UsageError{Err: err}
		}
		groups, err := cleanGroups(*given)
		if err != nil {
			return cli.UsageError{Err: err}
		}
		secret, err := source.get(cmd.Context())
		if err != nil {
			return err
		}
		err = d.edit(cmd.Context(), "add user "+name, func(users map[string]user.User, teams team.Document) error {
			if _, exists := users[name]; exists {
				return fmt.Errorf("the user %s exists already; to give them a new secret, run 'mezzo user passwd %[1]s'", name)
			}
			if err := checkTeamName(name, teams); err != nil && !*forTeam {
				return err
			}
			users[name] = user.User{Hash: secret.hash, Groups: groups}
			return nil
		})
		if err != nil {
			return err
		}
		warnIfUnused(cmd, d)
		return secret.show(cmd, u.options, name, "Added "+name+".")
	})
}

func warnIfUnused(cmd *cobra.Command, d directory) {
	if d.isUnused(cmd.Context()) {
		cmd.PrintErrln(`The masters don't accept these users yet. Add the block authentication "shared" {} to their configuration.`)
	}
}

// imported is the result of `mezzo user import`.
type imported struct {
	Added []string `json:"added"`
	// Kept lists the users that already existed.
	Kept []string `json:"kept"`
}

func (u userCommands) newImport() *cobra.Command {
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Add the users in a credentials file", Args: cli.Args(cobra.ExactArgs(1)),
		Long:    `Adds the users in a file for authentication "basic", with their secrets and groups. Users who exist already stay as they are.`,
		Example: "  mezzo user import /etc/mezzo/credentials.json",
	}
	forTeam := cmd.Flags().Bool("for-team", false, forTeamUsage)
	return u.running(cmd, func(d directory, args []string) error {
		inFile, err := readCredentials(args[0])
		if err != nil {
			return fmt.Errorf("import %s: %w", args[0], err)
		}
		var result imported
		err = d.edit(cmd.Context(), fmt.Sprintf("import %d users", len(inFile)), func(users map[string]user.User, teams team.Document) error {
			result = imported{Added: []string{}, Kept: []string{}}
			for _, name := range slices.Sorted(maps.Keys(inFile)) {
				if _, exists := users[name]; exists {
					result.Kept = append(result.Kept, name)
					continue
				}
				if err := checkTeamName(name, teams); err != nil && !*forTeam {
					return err
				}
				users[name], result.Added = inFile[name], append(result.Added, name)
			}
			return nil
		})
		if err != nil {
			return err
		}
		warnIfUnused(cmd, d)
		return u.report(cmd, result, result.sentences()...)
	})
}

func (i imported) sentences() (all []string) {
	if len(i.Added) > 0 {
		all = append(all, "Added "+display.List(i.Added)+".")
	}
	if len(i.Kept) > 0 {
		all = append(all, "Left unchanged, because they exist already: "+display.List(i.Kept)+".")
	}
	return all
}

// readCredentials returns the users in a file in Mesos's format. Its errors never contain a secret.
func readCredentials(path string) (map[string]user.User, error) {
	text, err := readText(path)
	if err != nil {
		return nil, err
	}
	var file struct {
		Credentials []struct {
			Principal string   `json:"principal"`
			Secret    string   `json:"secret"`
			Groups    []string `json:"groups"`
		} `json:"credentials"`
	}
	if json.Unmarshal([]byte(text), &file) != nil || len(file.Credentials) == 0 {
		return nil, fmt.Errorf("expecting %s", `{"credentials": [{"principal": "...", "secret": "..."}]}`)
	}
	users := map[string]user.User{}
	for i, c := range file.Credentials {
		if err := checkName(c.Principal); err != nil {
			return nil, fmt.Errorf("entry %d: %w", i+1, err)
		}
		groups, err := cleanGroups(c.Groups)
		switch _, twice := users[c.Principal]; {
		case err != nil:
			return nil, fmt.Errorf("entry %d: %w", i+1, err)
		case twice:
			return nil, fmt.Errorf("%s is listed twice", c.Principal)
		case c.Secret == "":
			return nil, fmt.Errorf("%s has no secret", c.Principal)
		}
		users[c.Principal] = user.User{Hash: user.SlowHash(c.Secret), Groups: groups}
	}
	return users, nil
}
