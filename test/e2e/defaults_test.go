//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestOneTeamUsesAllOfAnAgent(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, guarded(t))
	f := cluster.Subscribe(t, c, as(webTeam, "eng/web"))

	const threads = `python3 -c 'import threading as t
t.stack_size(65536)
for _ in range(2048): t.Thread(target=t.Event().wait, daemon=True).start()'`
	f.Launch(cluster.Shell("threads", threads, cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 256))))
	f.End("threads", "STARTING RUNNING FINISHED")

	var tasks []*mesos.TaskInfo
	for i := range 100 {
		tasks = append(tasks, cluster.Shell(fmt.Sprint(i), "exec sleep 1000", cluster.Resources(cluster.Scalar("cpus", 0.01), cluster.Scalar("mem", 16))))
	}
	tasks[0].Resources = append(tasks[0].Resources, cluster.Scalar("disk", 10000), &mesos.Resource{
		Name: new("ports"), Type: mesos.Value_RANGES.Enum(),
		Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{{Begin: new(uint64(31000)), End: new(uint64(32000))}}},
	})
	f.Run(tasks...)
}

func TestHardenedConfigIsValid(t *testing.T) {
	t.Parallel()
	configs := filepath.Join(cluster.Suite.Root, "configs")
	plugins := fmt.Sprintf("{\n plugin_dir = %q\n", cluster.Suite.Bin)
	text, err := os.ReadFile(filepath.Join(configs, "hardened.hcl"))
	if err != nil {
		t.Fatal(err)
	}
	config := replaced(t, cluster.Write(t, t.TempDir(), "hardened.hcl", string(text)), "master {\n", "master "+plugins, "agent {\n", "agent "+plugins,
		"/etc/mezzo/policies", filepath.Join(configs, "policies"), `user = "dynamic"`, "")
	mustSay(t, cluster.Command(t, "mezzo", "plugin", "lock", config), 0)
	mustSay(t, cluster.Command(t, "mezzo", "config", "validate", config), 0)
}
