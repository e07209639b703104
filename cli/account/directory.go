package account

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const maxName = 100

// directory is a client for a cluster's user database.
type directory struct {
	documents replica.Client
	// caller is the principal who runs the command. It's empty with --recover.
	caller string
}

func (d directory) client() *client.Client { return &client.Client{Client: d.documents.Masters} }

// fetch returns a decoded document, or the zero value if the document doesn't exist.
func fetch[T any](ctx context.Context, d directory, key document.Key) (value T, _ error) {
	_, err := d.documents.Read(ctx, key, &value)
	return value, err
}

// edit changes the users, unless the change would leave no administrator.
func (d directory) edit(ctx context.Context, note string, change func(map[string]user.User, team.Document) error) error {
	return replica.Edit(ctx, d.documents, replica.Logins, document.Masters, note, func(logins *user.Logins) error {
		teams, err := fetch[team.Document](ctx, d, replica.Teams)
		if err != nil {
			return err
		}
		if logins.Users == nil {
			logins.Users = map[string]user.User{}
		}
		before := administrators(logins.Users, teams)
		if err := change(logins.Users, teams); err != nil {
			return err
		}
		if len(before) > 0 && len(administrators(logins.Users, teams)) == 0 {
			return fmt.Errorf("%s is the last user who is an administrator; first change the admins with 'mezzo team apply'", before[0])
		}
		return nil
	})
}

func administrators(users map[string]user.User, teams team.Document) (names []string) {
	for name, u := range users {
		if isAdministrator(name, u, teams) {
			names = append(names, name)
		}
	}
	return names
}

func isAdministrator(name string, u user.User, teams team.Document) bool {
	return slices.Contains(teams.Admins, name) || slices.ContainsFunc(u.Groups, func(group string) bool { return slices.Contains(teams.AdminGroups, group) })
}

// teamsOf returns the sorted names of the teams that a user can act for.
func teamsOf(name string, u user.User, teams team.Document) []string {
	names := []string{}
	for _, teamName := range slices.Sorted(maps.Keys(teams.Teams)) {
		if teamName == name || (remoteauth.Identity{Principal: name, Groups: u.Groups}).In(teams.Teams[teamName].People()) {
			names = append(names, teamName)
		}
	}
	return names
}

// mentions returns the places where the teams document lists a user, as phrases such as "the admins" or "team shop".
func mentions(name string, teams team.Document) (places []string) {
	if slices.Contains(teams.Admins, name) {
		places = append(places, "the admins")
	}
	if slices.Contains(teams.Monitors, name) {
		places = append(places, "the monitors")
	}
	for _, teamName := range slices.Sorted(maps.Keys(teams.Teams)) {
		if t := teams.Teams[teamName]; slices.Contains(t.People(), name) || slices.Contains(t.Balancers, name) {
			places = append(places, "team "+teamName)
		}
	}
	return places
}

// isUnused reports whether the masters ignore the user database when they authenticate. If it can't tell, it returns false.
func (d directory) isUnused(ctx context.Context) bool {
	_, err := d.client().Get(ctx, nil, remoteauth.LoginsPath+"?known=none")
	return leader.IsStatus(err, http.StatusNotFound)
}

// hasCredentialsFile reports whether the leading master also accepts users from a credentials file. If it can't tell, it returns false.
func (d directory) hasCredentialsFile(ctx context.Context) bool {
	var answer struct {
		Flags map[string]string `json:"flags"`
	}
	return d.client().GetJSON(ctx, nil, "/flags", &answer) == nil && strings.Contains(answer.Flags["authentication"], "basic:")
}

func checkName(name string) error {
	switch {
	case name == team.Scheduler:
		return errors.New("the job scheduler signs in as " + name + "; choose another name")
	case name == team.Metrics:
		return errors.New("`mezzo install monitoring` signs in as " + name + "; choose another name")
	case !isWord(name) || strings.Contains(name, ":"):
		return fmt.Errorf("invalid name %q: a user's name has up to %d bytes, and no colons or spaces", display.Excerpt(name, maxName), maxName)
	}
	return nil
}

// cleanGroups returns groups sorted and deduplicated, or an error if one is invalid.
func cleanGroups(groups []string) ([]string, error) {
	for _, group := range groups {
		if !isWord(group) || strings.HasPrefix(group, "group:") || strings.Contains(group, ",") {
			return nil, fmt.Errorf(`invalid group %q: a group's name has up to %d bytes, no commas or spaces, and no "group:" in front`,
				display.Excerpt(group, maxName), maxName)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(groups))), nil
}

func isWord(text string) bool {
	odd := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	return text != "" && len(text) <= maxName && utf8.ValidString(text) && !strings.ContainsFunc(text, odd)
}

// checkTeamName returns an error if name belongs to a current or removed team, because a login with that name gets the team's rights.
func checkTeamName(name string, teams team.Document) error {
	if _, isTeam := teams.Teams[name]; isTeam {
		return fmt.Errorf("%s is the name of a team, so this login would have the team's rights; "+
			"for the team's frameworks, run 'mezzo user add-framework %[1]s FOLDER', or pass --for-team", name)
	}
	if slices.Contains(teams.Removed, name) {
		return fmt.Errorf("%s is the name of a removed team, so this login could read the files of that team's ended tasks; "+
			"choose another name, or pass --for-team", name)
	}
	return nil
}

func noSuchUser(name string, users map[string]user.User) error {
	return fmt.Errorf("there is no user %q%s", name, display.Suggest(name, slices.Sorted(maps.Keys(users))))
}
