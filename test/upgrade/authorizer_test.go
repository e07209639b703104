//go:build linux

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// rulesOfASite has one deny rule about a person, and three deny rules that weren't written with job actions in mind.
const rulesOfASite = `package mezzo.authz
deny contains "read-only; ask for more" if { input.subject.principal == "carol"; input.access == "write" }
deny contains "teams only launch" if { input.subject.principal == "web"; input.access == "write"; not input.action in {"run_task", "register_framework"} }
deny contains "no settings" if { input.action == "view_flags"; not admin }
deny contains "no endpoints" if { input.kind == "endpoint"; not admin }
`

// The current daemons and shipped policies work with the earlier release's authorizer, which refuses actions that it doesn't know.
func TestReleasedAuthorizer(t *testing.T) {
	if fromOldest() {
		t.Skip("its policies don't have input.access")
	}
	operator, web, carol := cluster.Login{Principal: "operator", Secret: "1"}, cluster.Login{Principal: "web", Secret: "2"}, cluster.Login{Principal: "carol", Secret: "3"}
	logins := cluster.Write(t, t.TempDir(), "credentials.json",
		`{"credentials": [{"principal": "operator", "secret": "1"}, {"principal": "web", "secret": "2"}, {"principal": "carol", "secret": "3"}]}`)
	c := cluster.New(t, cluster.Site{
		Operator: operator, Plugins: withReleasedAuthorizer(t), AgentAuthorizer: true,
		Master: fmt.Sprintf("authentication \"basic\" {\n credentials_file = %q\n }", logins),
	})
	cluster.Write(t, c.Site.Policies, "site.rego", rulesOfASite)
	c.Start()
	if *releaseCommit == "32c06437" {
		checkWithoutJobActions(t, c, operator, web, carol)
	}

	f := cluster.Subscribe(t, c, func(f *cluster.Framework) { f.Login, f.Info.Principal = operator, &operator.Principal })
	f.Run(cluster.Shell("labeled", "sleep 1000", func(task *mesos.TaskInfo) {
		task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{
			{Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("tier"), Value: new("gold")}}}},
		}}
	}))
}

// checkWithoutJobActions checks how requests about jobs are decided with the 0.1.0 authorizer, which predates the job actions.
func checkWithoutJobActions(t *testing.T, c *cluster.Cluster, operator, web, carol cluster.Login) {
	says(t, c.Mezzo("status"), "the policies don't govern jobs", "upgrade the authorizer")

	job := map[string]any{"team": "web", "name": "shop", "membership": "member"}
	for _, q := range []struct {
		who    cluster.Login
		action authorizer.Action
		denied string
	}{
		{carol, authorizer.RunJob, "read-only; ask for more"},
		{carol, authorizer.ViewJob, ""},
		{web, authorizer.RunJob, ""},
		{web, authorizer.ViewSecret, ""},
		{operator, authorizer.StopJob, ""},
		{operator, authorizer.IssueIdentity, "the authorizer doesn't know identities; upgrade it"},
	} {
		got := c.Authorize(q.who, remoteauth.Question{Action: q.action, Objects: []map[string]any{job}})
		if want := (remoteauth.Decision{Allowed: q.denied == "", Reason: q.denied}); got.GovernsJobs || got.Revision == "" || got.Decisions[0] != want {
			t.Errorf("%s by %s: got %+v, want %+v", q.action, q.who.Principal, got, want)
		}
		if f := c.Authorize(q.who, remoteauth.Question{Action: q.action}).Filter; f == nil || f.Eval(authorizer.FieldsOf(job)) != (q.denied == "") {
			t.Errorf("%s by %s: the filter is %+v", q.action, q.who.Principal, f)
		}
	}
}

// withReleasedAuthorizer returns a folder with the earlier release's authorizer-opa and the current builds of the other plugins.
func withReleasedAuthorizer(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, from := range map[string]string{"authorizer-opa": releaseBin(t), "allocator-drf": cluster.Suite.Bin, "isolator-cgroups": cluster.Suite.Bin,
		"isolator-linux": cluster.Suite.Bin} {
		program, err := os.ReadFile(filepath.Join(from, name))
		recorded.Must(t, err, os.WriteFile(filepath.Join(dir, name), program, 0o755))
	}
	return dir
}
