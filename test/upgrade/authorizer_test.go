//go:build linux

package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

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
	operator := cluster.Login{Principal: "operator", Secret: "1"}
	logins := cluster.Write(t, t.TempDir(), "credentials.json", `{"credentials": [{"principal": "operator", "secret": "1"}]}`)
	c := cluster.New(t, cluster.Site{
		Operator: operator, Plugins: withReleasedAuthorizer(t), AgentAuthorizer: true,
		Master: fmt.Sprintf("authentication \"basic\" {\n credentials_file = %q\n }", logins),
	})
	cluster.Write(t, c.Site.Policies, "site.rego", rulesOfASite)
	c.Start()

	f := cluster.Subscribe(t, c, func(f *cluster.Framework) { f.Login, f.Info.Principal = operator, &operator.Principal })
	f.Run(cluster.Shell("labeled", "sleep 1000", func(task *mesos.TaskInfo) {
		task.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{
			{Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("tier"), Value: new("gold")}}}},
		}}
	}))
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
