//go:build linux

package jobs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestTeamNeedsNoRoleOrUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var entries []string
	for _, name := range []string{"operator", "one", "two"} {
		cluster.Write(t, dir, name, name+"-secret")
		entries = append(entries, fmt.Sprintf(`{"principal": %q, "secret": "%[1]s-secret"}`, name))
	}
	c := newCluster(t, cluster.Site{
		Master:   fmt.Sprintf(`authentication "basic" { credentials_file = %q }`, cluster.Write(t, dir, "credentials", `{"credentials": [`+strings.Join(entries, ",")+`]}`)),
		Operator: cluster.Login{Principal: "operator", Secret: "operator-secret"},
	})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"one": {"roles": ["eng/one"], "users": ["daemon"]}, "two": {"roles": ["a", "b"], "users": ["nobody"]}}}`)
	c.Start()
	const team = "team %q {\nprincipal = %[1]q\nsecret_file = \"%s/%[1]s\"\n}\n"
	s := c.NewJobs(fmt.Sprintf(team, "one", dir) + fmt.Sprintf(team, "two", dir))
	s.Start()
	s.AwaitLog("msg=subscribed")
	s.AwaitLog("set role in the block of team")
	u := newUser(t, leader.Login{Principal: "one", SecretFile: dir + "/one"}, s)
	says(t, u.run("site", page("id -un", "")+quick), 0)
	u.shows("site", "daemon")

	// The team keeps its role and its task when it gets a second role.
	before := ids(u.serving("site", 1))[0]
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {"one": {"roles": ["eng/one", "more"], "users": ["bin", "daemon"]}}}`)
	for _, d := range []*cluster.Daemon{c.Master, s.Daemon} {
		d.Kill()
		d.Start()
	}
	c.Wait()
	says(t, u.mezzo("job", "scale", "site", "2"), 0)
	u.await("site", "the first instance and another", func(s api.Status) bool { return s.Serving == 2 && ids(s)[0] == before })
	u.shows("site", "daemon")
}
