//go:build linux

package network

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// An agent on full disks refuses tasks and says why. It still ends its tasks, also after it was killed, and leaves nothing of them.
func TestFullDisks(t *testing.T) { //nolint:paralleltest // it fills /run/mezzo, which all agents use
	c := newCrew(t, 1)
	a := c.cluster.Agents[0]
	lan.SaveImageOf(t, c.site.dir, "large", 50<<20)
	if err := errors.Join(os.Mkdir(a.WorkDir(), 0o755), syscall.Mount("none", a.WorkDir(), "tmpfs", 0, "size=48m,mode=755")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(a.WorkDir(), 0); err != nil {
			t.Error(err)
		}
		c.cluster.CheckNothingLeft(a)
	})
	c.cluster.T.Cleanup(c.cluster.End)
	c.cluster.Master.Start()
	a.Start()
	c.cluster.Wait()
	c.f = cluster.Subscribe(t, c.cluster)
	c.launch(0, "large", func(t *mesos.TaskInfo) { t.Container.Mesos.Image.Docker.Name = proto.String("large") })
	if s := c.f.End("large", "FAILED"); !strings.Contains(s.GetMessage(), "no space left on device") || strings.Contains(s.GetMessage(), "refuses") {
		t.Errorf("an image that's too large: %q", s.GetMessage())
	}
	// The agent may start refusing tasks after it has reported that failure. So keep launching until it accepts one.
	id, launches := "", 0
	cluster.Eventually(t, "the agent accepts tasks again", func() error {
		launches++
		id = fmt.Sprint("small", launches)
		c.launch(0, id)
		s := c.f.AwaitStatus(id, "runs or ends", func(s *mesos.TaskStatus) bool { return s.GetState() != mesos.TaskState_TASK_STARTING })
		if strings.Contains(s.GetMessage(), "the agent refuses new tasks") {
			return errors.New(s.GetMessage())
		}
		return nil
	})
	c.f.Kill(id, 0)
	c.f.End(id, "STARTING RUNNING KILLED")
	c.settle()
	c.fill("work_dir", a.WorkDir())
	if err := syscall.Mount("none", "/run/mezzo", "tmpfs", syscall.MS_REMOUNT, "size=8m"); err != nil {
		t.Fatal(err)
	}
	c.fill("runtime_dir", "/run/mezzo")
}

// fill fills a folder's disk while a task runs.
func (c *crew) fill(setting, folder string) {
	c.Helper()
	a := c.cluster.Agents[0]
	c.launch(0, setting)
	c.f.Await(setting, mesos.TaskState_TASK_RUNNING)
	filler := filepath.Join(folder, "filler")
	fill(c.T, filler)
	a.Kill()
	c.cluster.Restart(a)
	cluster.Eventually(c.T, "the master knows why the agent refuses tasks", func() error {
		r := cluster.Ask(c.T, http.MethodGet, c.cluster.Address, "/slaves?refusing=true", "", nil)
		if !strings.Contains(r.Body, setting+" "+folder+" has less than") {
			return fmt.Errorf("%d: %s", r.Status, r.Body)
		}
		return nil
	})
	c.f.Kill(setting, 0)
	c.f.End(setting, "STARTING RUNNING KILLED")
	if err := os.Remove(filler); err != nil {
		c.Error(err)
	}
	cluster.Eventually(c.T, "the agent accepts tasks again", func() error {
		if r := cluster.Ask(c.T, http.MethodGet, a.Address, "/health", "", nil); r.Status != http.StatusOK {
			return fmt.Errorf("%d: %s", r.Status, r.Body)
		}
		return nil
	})
	c.awaitClean()
}

// fill writes to a file until the disk is full.
func fill(t *testing.T, path string) {
	t.Helper()
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	block := make([]byte, 4096)
	for err == nil {
		_, err = file.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}
