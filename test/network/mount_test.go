//go:build linux

package network

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// Containers get no copies of the mounts of network namespaces, whether those were made before or after them. Nor do the holders of other
// runtimes. With 800 containers, the copies would take hundreds of megabytes that no task is charged for.
func TestNamespacesAreMountedOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 240)
	if err := os.Chmod(filepath.Dir(s.dir), 0o755); err != nil { // so that the tasks' user can reach its sandboxes
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Isolators: s.withRunc})
	a, f := c.Agents[0], cluster.Subscribe(t, c, func(f *cluster.Framework) { f.Info.User = proto.String("nobody") })
	const command = "sleep 4242"
	changes := [][]cluster.Change{{joining("blue")}, {joining("blue"), inRunc}, {joining("blue")}}
	for i, change := range changes {
		id := fmt.Sprint("task", i)
		f.Run(cluster.Shell(id, "exec "+command, change...))
		f.Await(id, mesos.TaskState_TASK_RUNNING)
	}
	var all, tasks []leak.Process
	cluster.Eventually(t, "the commands run", func() (err error) {
		if all, err = leak.Descendants(1); err != nil {
			return err
		}
		tasks = slices.DeleteFunc(slices.Clone(all), func(p leak.Process) bool { return p.Command != command })
		if len(tasks) != len(changes) {
			return fmt.Errorf("found only %v", tasks)
		}
		return nil
	})
	for _, p := range tasks {
		for i := 0; i >= 0; {
			if n := copiedMounts(p, "/mezzo-"+a.Instance()); n > 0 {
				t.Errorf("%v has %d copies of the namespaces' mounts", p, n)
			}
			if i = slices.IndexFunc(all, func(parent leak.Process) bool { return parent.PID == p.Parent }); i >= 0 {
				p = all[i]
			}
		}
	}
}

// copiedMounts counts a process's mounts whose paths contain text. It skips threads that are in the machine's mount namespace.
func copiedMounts(p leak.Process, text string) (n int) {
	machine, _ := os.Readlink("/proc/self/ns/mnt")
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", p.PID))
	for _, thread := range threads {
		if own, _ := os.Readlink(thread + "/ns/mnt"); own != machine {
			mounts, _ := os.ReadFile(thread + "/mountinfo") // the thread may have ended
			n = max(n, strings.Count(string(mounts), text))
		}
	}
	return n
}
