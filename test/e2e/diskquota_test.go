//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A task that writes more than its disk resource fails, whether it writes to its sandbox, to its image, or to an image that it mounts
// as a volume. Other volumes don't count, nor what links lead to.
func TestDiskQuota(t *testing.T) {
	t.Parallel()
	host := serveRegistry(t, nil)
	image := push(t, host+"/disk:1", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	layered := push(t, host+"/layered", manyLayers(t, 70)) // more than fit into the options of mount(2)
	c := cluster.Start(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("isolator", "disk", "config {\n    interval = \"1s\"\n  }")
	}})
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "large"), make([]byte, 20<<20), 0o644); err != nil {
		t.Fatal(err)
	}
	volume := &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: proto.String("data"), Source: &mesos.Volume_Source{
		Type: mesos.Volume_Source_HOST_PATH.Enum(), HostPath: &mesos.Volume_Source_HostPath{Path: &folder},
	}}
	has := cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 64), cluster.Scalar("disk", 10))
	f := cluster.Subscribe(t, c)
	f.Launch(
		cluster.Shell("frugal", "ln -s "+folder+" link; head -c 5000000 /dev/zero >file; exec sleep 1000", has, contained(&mesos.ContainerInfo{Volumes: []*mesos.Volume{volume}})),
		cluster.Shell("sandbox", "head -c 20000000 /dev/zero >file; exec sleep 1000", has),
		cluster.Shell("image", "busybox dd if=/dev/zero of=/file bs=1000000 count=20; exec sleep 1000", has, inImage(image)),
		cluster.Shell("volume", "head -c 20000000 /dev/zero >more/file; exec sleep 1000", has, withImageAt("more", image, mesos.Volume_RW)),
		cluster.Shell("layered", "/bin/busybox dd if=/dev/zero of=/file bs=1000000 count=20; exec /bin/sleep 1000", has, inImage(layered)),
	)
	for _, id := range []string{"sandbox", "image", "volume", "layered"} {
		s := f.End(id, "STARTING RUNNING FAILED")
		limit := s.GetLimitation().GetResources()
		if s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION_DISK || len(limit) != 1 || limit[0].GetScalar().GetValue() != 10 ||
			!strings.HasPrefix(s.GetMessage(), "Disk usage (") || !strings.Contains(s.GetMessage(), ") exceeds quota (10MB)") {
			t.Errorf("%s: the task failed with %s: %s, and the limitation %v", id, s.GetReason(), s.GetMessage(), limit)
		}
	}
	cluster.Eventually(t, "the agent shows what the other task has written", func() error {
		var all []struct {
			Statistics struct {
				Used  int64 `json:"disk_used_bytes"`
				Limit int64 `json:"disk_limit_bytes"`
			} `json:"statistics"`
		}
		if err := cluster.GetJSON(c.Agents[0].Address, "/monitor/statistics", &all); err != nil {
			return err
		}
		if len(all) != 1 || all[0].Statistics.Limit != 10<<20 || all[0].Statistics.Used < 5_000_000 || all[0].Statistics.Used > 6_000_000 {
			return errNotYet(fmt.Sprintf("%+v", all))
		}
		return nil
	})
	f.Await("frugal", mesos.TaskState_TASK_RUNNING)
}
