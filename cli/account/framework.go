package account

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

const addFrameworkHelp = `Gives a team's own frameworks, such as Spark, what they need to use the cluster. It adds a login that has the team's name
and rights, and writes these files into FOLDER:

  TEAM.secret   the login's secret
  ca.pem        the certificate of the cluster's CA
  env           a shell script with the variables for the masters, the login, the role and the user

Pass the folder on to the team, who run '. FOLDER/env' before they start a framework. A team has one such login. If the
folder already has its secret, the command only updates the other files.`

// frameworkLogin is what a team's framework needs to use a cluster.
type frameworkLogin struct {
	Team    string   `json:"team"`
	Role    string   `json:"role"`
	User    string   `json:"user"`
	Masters []string `json:"masters"`
	Folder  string   `json:"folder"`
	// Warnings say which rights the team lacks.
	Warnings []string `json:"warnings"`

	// ca is the PEM CA certificate. It's empty without TLS, or if the system's CAs trust the masters.
	ca string
}

func (u userCommands) newAddFramework() *cobra.Command {
	cmd := &cobra.Command{
		Use: "add-framework TEAM FOLDER", Short: "Add a login for a team's frameworks, and write their settings into a folder",
		Args: cli.Args(cobra.ExactArgs(2)), Long: addFrameworkHelp,
		Example: "  mezzo user add-framework data data-login\n  . data-login/env && spark-submit --master mesos://$MEZZO_MASTER job.py",
	}
	replace := cmd.Flags().Bool("new-secret", false, "replace the login's secret; frameworks that have the old one can no longer sign in")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		c, err := u.options.Client()
		if err != nil {
			return err
		}
		defer c.Close()
		d := directory{documents: replica.Client{Masters: c.Client}}
		l := frameworkLogin{Team: args[0], Folder: args[1]}
		if err := l.addTeam(cmd.Context(), d); err != nil {
			return err
		}
		if err := l.addCluster(u.options); err != nil { // must follow addTeam, whose request updates the saved login's masters
			return err
		}
		if err := l.issue(cmd.Context(), d, *replace); err != nil {
			return err
		}
		warnIfUnused(cmd, d)
		return u.report(cmd, l, l.sentences()...)
	}
	return cmd
}

// addTeam sets l.Role and l.User from the team's settings. It adds warnings if the team lacks rights that frameworks need.
func (l *frameworkLogin) addTeam(ctx context.Context, d directory) error {
	teams, err := fetch[team.Document](ctx, d, replica.Teams)
	if err != nil {
		return err
	}
	t, found := teams.Teams[l.Team]
	if !found {
		return fmt.Errorf("there is no team %q; see 'mezzo team list', or add it with 'mezzo team apply'", l.Team)
	}
	l.Role = choose(t.Roles, cmp.Or(t.Role, l.Team))
	l.User = choose(t.Users, cmp.Or(t.User, team.Nobody))
	l.Warnings = []string{}
	if t.Networks != nil && !slices.Contains(t.Networks, "host") {
		l.Warnings = append(l.Warnings, fmt.Sprintf(`The team %s may not use the network "host", so the master will refuse the tasks of Spark `+
			`and most other frameworks. To allow it, add "host" to the team's networks in teams.hcl, as in networks = ["cluster", "host"], `+
			`and run 'mezzo team apply teams.hcl'.`, l.Team))
	}
	if len(t.Users) == 0 {
		l.Warnings = append(l.Warnings, fmt.Sprintf("The team %s has no users on the machines, so it can only run tasks with an image.", l.Team))
	}
	return nil
}

func choose(allowed []string, preferred string) string {
	if len(allowed) == 0 || slices.Contains(allowed, preferred) {
		return preferred
	}
	return allowed[0]
}

// issue writes the login's files to l.Folder. It generates a new secret if the folder has no secret yet, or if replace is true.
func (l *frameworkLogin) issue(ctx context.Context, d directory, replace bool) error {
	logins, err := fetch[user.Logins](ctx, d, replica.Logins)
	if err != nil {
		return err
	}
	stored, err := l.storedSecret()
	if err != nil {
		return err
	}
	login, exists := logins.Users[l.Team]
	switch {
	case len(login.Groups) > 0:
		return fmt.Errorf("the login %s is in the groups %s, whose rights the team would get with it; first take it out of them with "+
			"'mezzo user set-groups'", l.Team, strings.Join(login.Groups, ", "))
	case replace:
	case exists && login.Hash.Matches(stored):
		return l.writeSettings()
	case exists:
		return l.existsError()
	case stored != "":
		return fmt.Errorf("%s has a secret that this cluster doesn't know; choose another folder, or pass --new-secret", l.secretFile())
	}
	if err := l.writeSettings(); err != nil { // do this first, so that an unwritable folder fails before the secret changes
		return err
	}
	secret, hash := user.NewSecret()
	err = d.edit(ctx, "set the login of team "+l.Team, func(users map[string]user.User, _ team.Document) error {
		if _, exists := users[l.Team]; exists && !replace {
			return l.existsError()
		}
		users[l.Team] = user.User{Hash: hash}
		return nil
	})
	if err != nil {
		return err
	}
	return l.writeSecret(secret)
}

func (l *frameworkLogin) existsError() error {
	return fmt.Errorf("the team %s already has a login; put its secret into %s, or replace the secret with --new-secret",
		l.Team, l.secretFile())
}

func (l *frameworkLogin) sentences() []string {
	done := []string{
		fmt.Sprintf("Wrote the login of the team %s to %s. Its frameworks have the role %s and the user %s.", l.Team, l.Folder, l.Role, l.User),
		"The folder has a secret, so give it only to the team. Before they start a framework, they run: . " + shell.Word(l.file(envFile)),
	}
	for _, warning := range l.Warnings {
		done = append(done, "Warning: "+warning)
	}
	return done
}
