package teamfile

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
)

// parse parses a teams file in which semicolons stand for line breaks.
func parse(text string) (*File, error) {
	return Parse("teams.hcl", []byte(strings.ReplaceAll(text, ";", "\n")), hclfile.Inputs{})
}

// apply applies the text of a teams file to c, and returns the plan.
func apply(t *testing.T, c *Cluster, text string, remove ...string) *Plan {
	t.Helper()
	f, err := parse(text)
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	p, err := f.Plan(*c, remove)
	if err != nil {
		t.Fatal(err)
	}
	c.Teams = p.Teams
	maps.Copy(c.Quotas, p.Quotas)
	return p
}

func newCluster() *Cluster {
	return &Cluster{Teams: team.First("admin"), Quotas: map[string]Quota{}, Users: []string{"admin", "alice"}}
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`team "a" {;member = []; }`:                          `teams.hcl:2: Unsupported argument; An argument named "member" is not expected here. Did you mean "members"?`,
		`teams "a" {}`:                                       `Did you mean "team"?`,
		`team "a" {`:                                         "teams.hcl:1: ",
		`team "Web" {}`:                                      "lowercase",
		`team "mezzo-jobs" {}`:                               "choose another",
		`team "a" {};team "a" {}`:                            `teams.hcl:2: team "a" is declared twice`,
		`team "a" { members = "alice" }`:                     "members must be a list of strings",
		`team "a" { members = [alice] }`:                     "teams.hcl:1: Unknown variable",
		`team "a" { members = ["group:"] }`:                  "is empty",
		`team "a" { deployers = ["ci"] }`:                    "a list of jobs for each principal",
		`team "a" { deployers = { ci = [] } }`:               `"ci" has no jobs`,
		`team "a" { deployers = { ci = ["*-test"] } }`:       "followed by *",
		`admins = ["group:sre"]`:                             "admin_groups",
		`team "a" { users = ["root"] }`:                      "only administrators",
		`team "a" { roles = [] }`:                            "roles must have that role",
		`team "a" {;role = "x";roles = ["y"];}`:              "roles must have that role",
		`team "a" { networks = ["*", "host"] }`:              "doesn't go with others",
		`team "a" { budget = 500 }`:                          "a number for each resource",
		`team "a" { budget = { gpu = 1 } }`:                  `"gpu" must be cpus, gpus, mem or disk`,
		`team "a" { person_limit = { gpus = -1 } }`:          "must be between 0",
		`team "a" { max_priority = 1.5 }`:                    "whole number",
		`team "a" { volumes = ["a-"] }`:                      "must be a driver",
		`team "a" { host_paths = ["srv"] }`:                  "absolute",
		`team "a" { capabilities = ["net_raw"] }`:            `did you mean "CAP_NET_RAW"?`,
		`team "a" {;quota { limit = { memory = 1 } };}`:      `teams.hcl:2: limit: unknown resource "memory"; did you mean "mem"?`,
		`team "a" {;quota { limit = { mem = "8GB" } };}`:     "in MB",
		`team "a" {;quota { limit = { mem = -1 } };}`:        "negative",
		`team "a" {;quota {;limit={a=1};guarantee={a=2};};}`: "above its limit",
	} {
		if _, err := parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestDefaults(t *testing.T) {
	t.Parallel()
	f, err := parse("\ufeff" + `team "web" { members = ["alice"] }` + "\r\n" + `team "web-2" { roles = ["eng/a", "b"] };team "c" { user = "carol" }`)
	if err != nil {
		t.Fatal(err)
	}
	want := team.Team{Members: []string{"alice"}, DNS: true, Role: "web", Roles: []string{"web"}, Users: []string{"nobody"}, Volumes: []string{"local/web_"}}
	if got := f.Teams["web"]; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	if other := f.Teams["web-2"]; other.Role != "eng/a" || strings.HasPrefix(other.Volumes[0], want.Volumes[0]) || !slices.Equal(f.Teams["c"].Users, []string{"carol"}) {
		t.Errorf("got %+v", f.Teams)
	}
}

func TestExportChangesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster()
	const text = `monitors = ["prometheus"]
		team "a" {;role = "eng/a";roles = ["eng"];dns = false;images = [];limits = [];users = [];volumes = [];user_namespaces = false;gpus = true;}
		team "b" {;role = "x";user = "u";members = ["$${odd}\"", "group:b"];quota {;guarantee = { cpus = 0.12345, gpus = 0 };limit = { gpus = 0, "a.b/c" = 1 };};}
		team "c" {;roles = ["c", "d"];user = "u";users = ["nobody"];}
		team "d" {;owners = ["o"];viewers = ["v"];deployers = { ci = ["a", "b-*"], "group:bots" = ["*"] };audiences = [];}`
	apply(t, c, text)
	exported := string(Format(*c))
	for _, again := range []string{text, exported} {
		if p := apply(t, c, again); len(p.Changes) > 0 {
			t.Errorf("got %v for:\n%s", p.Changes, again)
		}
	}
	if !strings.Contains(exported, "team \"default\" {\n  members = [\"admin\"]\n}\n") {
		t.Errorf("the file has defaults:\n%s", exported)
	}
}

func TestPlanKeepsWhatTheFileDoesNotName(t *testing.T) {
	t.Parallel()
	c := newCluster()
	apply(t, c, `team "a" {;gpus = true;quota { limit = { cpus = 1 } };}`)
	id := c.Teams.Teams["a"].ID
	p := apply(t, c, `team "a" {}`)
	if got := p.Changes[0].String(); len(p.Changes) != 1 || got != "~ change team a\n    gpus: true -> false" {
		t.Errorf("got %v", p.Changes)
	}
	if !slices.Equal(p.Unnamed, []string{"default"}) || len(c.Teams.Admins) != 1 || c.Teams.Teams["a"].ID != id || c.Quotas["a"].IsZero() {
		t.Errorf("got %+v", c)
	}
	apply(t, c, "", "a")
	if apply(t, c, `team "a" {}`); c.Teams.Teams["a"].ID == id || !c.Quotas["a"].IsZero() {
		t.Errorf("a later team has the ID or the quota of an earlier one: %+v", c)
	}
}

func TestTeamIsNoAdministrator(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`team "admin" {}`, `admins = ["admin", "default"]`} {
		f, _ := parse(text)
		if _, err := f.Plan(*newCluster(), nil); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`team "a" { members = ["alice", "group:x"] };team "a-2" {}`: "",
		`team "a" { members = ["alcie"] }`:                          `did you mean "alice"?`,
		`team "alice" {}`:                                           "the user alice has the name of a team",
		`team "a" { roles = ["default"] }`:                          "share the role default",
		`team "a" { roles = ["default/a"] }`:                        "takes the role default/a from team default",
		`team "a" { volumes = ["local/default_a"] }`:                "takes the volumes local/default_a*",
	} {
		if got := strings.Join(apply(t, newCluster(), text).Warnings, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestNameOfRemovedTeamNeedsConsent(t *testing.T) {
	t.Parallel()
	c := newCluster()
	if p := apply(t, c, `team "a" {};team "b" {}`); p.CheckReuse(nil) != nil || !p.AddsNeighbor() {
		t.Errorf("new names: got %v, %v", p.CheckReuse(nil), p.AddsNeighbor())
	}
	apply(t, c, `team "c" {}`, "a", "b")
	const both = `team "a" {};team "b" { id = "earlier" }`
	p := apply(t, c, both)
	if err := p.CheckReuse([]string{"a"}); err == nil || !strings.Contains(err.Error(), "--reuse-name b") || strings.Contains(err.Error(), "team a") {
		t.Errorf("got %v", err)
	}
	if err := p.CheckReuse([]string{"a", "b"}); err != nil {
		t.Error(err)
	}
	if p := apply(t, c, both); p.CheckReuse(nil) != nil || p.AddsNeighbor() {
		t.Errorf("the same file again: got %v, %v", p.CheckReuse(nil), p.AddsNeighbor())
	}
}

func TestWarningsAboutPeople(t *testing.T) {
	t.Parallel()
	c := newCluster()
	apply(t, c, `team "a" { members = ["alice", "admin", "group:x"] }`)
	p := apply(t, c, `team "a" {;owners = ["admin"];personal_users = true;}`)
	want := []string{"alice leaves team a", "admin can't run jobs in team a", "the jobs that team a already has keep their users"}
	if !slices.EqualFunc(p.Warnings, want, strings.HasPrefix) {
		t.Errorf("got %q, want %q", p.Warnings, want)
	}
}
