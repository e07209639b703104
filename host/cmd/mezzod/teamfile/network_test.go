package teamfile

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

func TestWarningsAboutHosts(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		"shop.example.com": "", "*.shop.example.com": "", "blog.example.com": "",
		"A.blog.example.com": "share hosts", "*.example.com": "share hosts", "*": "share hosts",
		"https://shop.example.com": "no route can have", "shop*": "no route can have",
	} {
		teams := map[string]team.Team{"shop": {Hosts: []string{host}}, "blog": {Hosts: []string{"*.blog.example.com"}}}
		p := &Plan{Teams: team.Document{Teams: teams}}
		p.warnOfNetworkRights("shop", team.Team{})
		if got := strings.Join(p.Warnings, "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: the warnings are %q, want %q", host, got, want)
		}
	}
}

func networksOf(c *Cluster, name string) string {
	t := c.Teams.Teams[name]
	return literal(t.Networks) + " " + t.DefaultNetwork
}

func TestNetworksOfTeams(t *testing.T) {
	t.Parallel()
	c := newCluster()
	apply(t, c, `team "old" {};team "listed" { networks = ["cluster"] }`)
	c.HasNetwork = true
	for _, step := range []struct{ name, keys, want string }{
		{"old", ``, ` `},
		{"listed", ``, `["cluster"] `},
		{"default", ``, ` `},
		{"new", ``, `["cluster"] cluster`},
		{"new", `gpus = true`, `["cluster"] cluster`},
		{"new", `networks = ["host", "cluster"]`, `["host", "cluster"] cluster`},
		{"new", ``, `["host", "cluster"] cluster`},
		{"new", `networks = ["*"]`, ` cluster`},
		{"new", `default_network = ""`, ` `},
		{"new", `networks = []`, `[] `},
		{"outside", `networks = ["host"]`, `["host"] host`},
		{"old", `networks = ["cluster", "host"]`, `["cluster", "host"] `},
		{"old", `networks = ["cluster"]`, `["cluster"] cluster`},
	} {
		apply(t, c, `team "`+step.name+`" { `+step.keys+` }`)
		if got := networksOf(c, step.name); got != step.want {
			t.Errorf("%+v: got %s", step, got)
		}
		exported, other := string(Format(*c)), &Cluster{HasNetwork: true, Quotas: map[string]Quota{}}
		if p := apply(t, c, exported); len(p.Changes) > 0 {
			t.Errorf("got %v for:\n%s", p.Changes, exported)
		}
		if apply(t, other, exported); networksOf(other, step.name) != step.want {
			t.Errorf("another cluster gets %s from:\n%s", networksOf(other, step.name), exported)
		}
	}
	f, _ := parse(`team "a" { default_network = "host" }`)
	if _, err := f.Plan(*c, nil); err == nil {
		t.Error("a team has a default network that it may not use")
	}
}

func TestRoutePortsAreChecked(t *testing.T) {
	t.Parallel()
	for item, valid := range map[string]bool{
		"5432": true, "7000-7009": true, "1-65535": true,
		"0": false, "080": false, "65536": false, "9-8": false, "7000-": false, "1-2-3": false, "*": false,
	} {
		if err := checkItem("route_ports", item); (err == nil) != valid {
			t.Errorf("%q: got %v", item, err)
		}
	}
}

func TestLowPortsOfTeams(t *testing.T) {
	t.Parallel()
	c := newCluster()
	apply(t, c, `team "old" { low_ports = true }`) // the document omits the key, as for a team that predates low_ports
	apply(t, c, `team "plain" {}`)
	if mayUseLowPorts(c.Teams.Teams["plain"]) {
		t.Error("without the network, a new team has low ports")
	}
	c.HasNetwork = true
	for _, step := range []struct {
		name, keys string
		may        bool
	}{
		{"old", ``, true}, {"default", ``, true}, {"new", ``, false}, {"new", `low_ports = true`, true}, {"new", ``, true},
		{"old", `low_ports = false`, false}, {"old", ``, false},
	} {
		apply(t, c, `team "`+step.name+`" { `+step.keys+` }`)
		other := &Cluster{HasNetwork: true, Quotas: map[string]Quota{}}
		apply(t, other, string(Format(*c)))
		if mayUseLowPorts(c.Teams.Teams[step.name]) != step.may || mayUseLowPorts(other.Teams.Teams[step.name]) != step.may {
			t.Errorf("%+v: got\n%s", step, Format(*c))
		}
	}
}
