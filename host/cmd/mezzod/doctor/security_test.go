package doctor

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

// This test uses made-up clusters. The tests in test/setup check a real cluster, with both new and old settings.
func TestSecurityFindings(t *testing.T) {
	t.Parallel()
	teams := func(teams map[string]team.Team) Cluster {
		return Cluster{Teams: team.Document{Admins: []string{"admin"}, AdminGroups: []string{"sre"}, Teams: teams}, Limited: []string{"limited"}}
	}
	agent := func(d Daemon) Cluster {
		d.Name = "m2"
		return Cluster{Agents: []Daemon{d}}
	}
	contained := []plugin.Status{{Kind: "isolator", Name: "linux"}}
	apart := []string{"cluster"}
	for _, test := range []struct {
		name    string
		cluster Cluster
		state   State
		want    string
	}{
		{"old agent", agent(Daemon{Version: "v0.2.0-dev"}), Error, "on m2: the release is too old"},
		{"new agent", agent(Daemon{Version: "v0.3.0-dev"}), OK, "no daemon is too old"},
		{"silent agent", agent(Daemon{Err: errors.New("no answer")}), Error, "the settings of m2 are unknown: no answer"},
		{"no logins", agent(Daemon{Flags: map[string]string{"authentication": "[]"}}), Error, "on m2: nobody has to sign in"},
		{"no containers", agent(Daemon{}), Error, "on m2: tasks don't run in Linux containers"},
		{"no cgroups", agent(Daemon{Plugins: []plugin.Status{{Kind: "isolator", Name: "linux"}}}), Error, `plugin "isolator" "cgroups" {`},
		{"not adopted", agent(Daemon{Source: LongFile, Plugins: contained}), Error, "This release's defaults prevent that"},
		{"adopted", agent(Daemon{Source: ClusterFile, Plugins: contained}), Error,
			"In the cluster's file, add to the block agent: private_files"},
		{"any network", teams(map[string]team.Team{"old": {Members: []string{"admin", "bob"}}, "new": {Networks: apart}}), Error, "old may use any"},
		{"only administrators", teams(map[string]team.Team{"default": {Members: []string{"admin", "group:sre"}}}), OK, "no team has a right"},
		{"host", teams(map[string]team.Team{"spark": {Networks: []string{"host"}}}), Warning, "spark may use the machines' own network"},
		{"quota", teams(map[string]team.Team{"a": {Role: "limited", Networks: apart}, "b": {Networks: apart}}), Warning, "b can use all"},
		{"one team needs no quota", teams(map[string]team.Team{"a": {Networks: apart}}), OK, "no team has a right"},
		{"plain secrets", Cluster{Schedulers: []group.Member{{About: group.About{API: "m1", Unencrypted: true}}}}, Error, "the job scheduler m1"},
		{"long token", Cluster{Tokens: []bootstrap.TokenStatus{{ID: "abc", State: bootstrap.Valid, Uses: 5, Expires: time.Now().AddDate(1, 0, 0)}}}, Warning, "token abc"},
		{"revoked token", Cluster{Tokens: []bootstrap.TokenStatus{{State: bootstrap.Revoked}}}, OK, "no token for machines"},
	} {
		found := Security(test.cluster)
		if !slices.ContainsFunc(found, func(f Finding) bool { return f.State == test.state && strings.Contains(f.Detail, test.want) }) {
			t.Errorf("%s: no %s has %q: %+v", test.name, test.state, test.want, found)
		}
	}
}
