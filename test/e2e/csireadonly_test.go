//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/csidriver"
)

// If a task that only reads comes first, the volume is published read-only. So for a later writer, it's published again at a second path.
func TestCSIReaderBeforeWriter(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "csi") // a short path
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	d := csidriver.New("one")
	stop, err := d.Serve(filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("volume", "csi", fmt.Sprintf("drivers = [%q]\n  config {\n    driver %[1]q { endpoint = \"unix://%s/s\" }\n  }", csidriver.Name, dir))
	}})
	f := cluster.Subscribe(t, c)
	readOnly := func(t *mesos.TaskInfo) { t.Container.Volumes[0].Mode = mesos.Volume_RO.Enum() }
	f.Run(cluster.Shell("reader", "until cat data/greeting; do sleep 0.1; done", csiVolume("one", "data"), readOnly))
	f.Await("reader", mesos.TaskState_TASK_RUNNING)
	f.Run(cluster.Shell("writer", "echo hello >data/greeting", csiVolume("one", "data")))
	f.End("writer", "STARTING RUNNING FINISHED")
	f.End("reader", "STARTING RUNNING FINISHED")
	cluster.Eventually(t, "the driver unpublishes both paths", func() error {
		const want = "NodeStageVolume NodePublishVolume NodePublishVolume NodeUnpublishVolume NodeUnpublishVolume NodeUnstageVolume"
		if got := strings.Join(d.Calls(), " "); got != want {
			return fmt.Errorf("it gets %s", got)
		}
		return nil
	})
}
