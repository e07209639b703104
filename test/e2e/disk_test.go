//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// startOnSmallDisk starts a cluster whose agent has a tmpfs with these options as its work_dir.
func startOnSmallDisk(t *testing.T, options string) (*cluster.Cluster, *cluster.Agent) {
	t.Helper()
	c := cluster.New(t, cluster.Site{})
	a := c.Agents[0]
	if err := os.Mkdir(a.WorkDir(), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("none", a.WorkDir(), "tmpfs", 0, "mode=755,"+options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(a.WorkDir(), 0); err != nil {
			t.Error(err)
		}
		c.CheckNothingLeft(a)
	})
	t.Cleanup(c.End)
	c.Master.Start()
	a.Start()
	c.Wait()
	return c, a
}

// An agent starts even if a task has used up all inodes, so the task can still be killed.
func TestInodesUsedUp(t *testing.T) {
	t.Parallel()
	c, a := startOnSmallDisk(t, "size=64m,nr_inodes=300")
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Shell("fills", "n=0; while :; do while true 2>/dev/null >filler$n; do n=$((n+1)); done; sleep 0.01; done"))
	full := func() error {
		var fs syscall.Statfs_t
		if err := syscall.Statfs(a.WorkDir(), &fs); err != nil || fs.Ffree > 0 {
			return fmt.Errorf("%d are free: %w", fs.Ffree, err)
		}
		return nil
	}
	for _, stop := range []func(){a.Kill, func() { a.End(syscall.SIGTERM) }} {
		stop()
		cluster.Eventually(t, "the task takes all inodes", full)
		c.Restart(a)
	}
	f.Kill("fills", 0)
	f.End("fills", "STARTING RUNNING KILLED")
	if err := syscall.Mount("none", a.WorkDir(), "tmpfs", syscall.MS_REMOUNT, "nr_inodes=1000"); err != nil {
		t.Fatal(err)
	}
	mustBeHealthy(t, a, 200, "")
}

// On a full disk, an agent rejects new tasks and says why. Running tasks continue, even if the agent restarts. When
// there is space, it accepts tasks again.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	c, a := startOnSmallDisk(t, "size=64m")
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("stays"), cluster.Sleeper("ends"))
	stay := cluster.ProcessesOf(t, f.Await("stays", mesos.TaskState_TASK_RUNNING))
	gate := filepath.Join(t.TempDir(), "gate")
	f.Run(cluster.Shell("fills", "until [ -e "+gate+" ]; do sleep 0.01; done; while :; do dd if=/dev/zero bs=4096 2>/dev/null >>filler; sleep 0.01; done",
		cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 256)))) // the disk is memory, too
	const reason = "has less than 16 MiB free"
	// Another task fills the disk while this one waits for its download.
	asked, filled := make(chan struct{}, 10), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- struct{}{}
		select {
		case <-filled:
			w.Write(make([]byte, 12<<20))
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	f.Launch(cluster.Shell("refused", "echo hello", cluster.Fetching(uri(server.URL+"/file"))))
	cluster.Eventually(t, "the download begins", func() error {
		if len(asked) == 0 {
			return errNotYet("no request")
		}
		return nil
	})
	cluster.Write(t, filepath.Dir(gate), "gate", "")
	cluster.Eventually(t, "the disk is full, and the agent isn't offered", func() error {
		var fs syscall.Statfs_t
		if err := syscall.Statfs(a.WorkDir(), &fs); err != nil || fs.Bavail > 0 || len(f.Offers()) > 0 {
			return fmt.Errorf("%d blocks are free, and there are %d offers: %w", fs.Bavail, len(f.Offers()), err)
		}
		return nil
	})
	mustBeHealthy(t, a, 503, reason)
	close(filled)
	s := f.Await("refused", mesos.TaskState_TASK_FAILED)
	if !strings.Contains(s.GetMessage(), "the agent refuses new tasks: work_dir "+a.WorkDir()+" "+reason) {
		t.Errorf("the task failed since %q", s.GetMessage())
	}
	f.Kill("ends", 0)
	f.End("ends", "STARTING RUNNING KILLED")
	a.Kill()
	c.Restart(a)
	allSame(t, stay)
	if n := strings.Count(a.Output(), "refusing new tasks"); n != 2 {
		t.Errorf("the log says %d times that the disk is full, and not once for each process", n)
	}
	f.Kill("fills", 0)
	f.End("fills", "STARTING RUNNING KILLED")
	fillers, err := filepath.Glob(filepath.Join(a.WorkDir(), "slaves/*/frameworks/*/executors/fills/runs/*/filler"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range fillers { // the agent may have removed the sandbox already, because its disk is full
		_ = os.Remove(path)
	}
	mustBeHealthy(t, a, 200, "")
	f.Launch(cluster.Shell("after", "exit 0"))
	f.End("after", "STARTING RUNNING FINISHED")
	f.Kill("stays", 0)
	f.End("stays", "STARTING RUNNING KILLED")
	checkWholeOffers(t, f, 1)
}

// Operations that an agent can't save fail. They don't keep it from killing the task that has filled the disk, or from restarting.
func TestOperationsOnFullDisk(t *testing.T) {
	t.Parallel()
	c, a := startOnSmallDisk(t, "size=64m")
	f := storing(t, c)
	f.Run(cluster.Sleeper("stays"))
	filler := filepath.Join(a.WorkDir(), "filler")
	offer := f.OfferWith(cluster.Disk(10))
	a.Signal(syscall.SIGSTOP) // or it would have the offer rescinded
	fill(t, filler)
	var ops []*mesos.Offer_Operation
	for range 100 { // more than the free pages of the database hold
		ops = append(ops, cluster.Reserve(cluster.Disk(0.1, dbRole)))
	}
	ids := f.Begin(offer, ops...)
	a.Signal(syscall.SIGCONT)
	f.Kill("stays", 0)
	f.End("stays", "STARTING RUNNING KILLED")
	var messages strings.Builder
	for _, id := range ids {
		messages.WriteString(f.OperationEnd(id).GetMessage())
	}
	if !strings.Contains(messages.String(), "The agent's disk is full") {
		t.Errorf("the operations end with %q", &messages)
	}
	a.Kill()
	c.Restart(a)
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	f.MustOperate(f.OfferWith(cluster.Disk(10)), cluster.Reserve(cluster.Disk(10, dbRole)))
}

// mustBeHealthy waits until /health answers with a status and a text.
func mustBeHealthy(t *testing.T, a *cluster.Agent, status int, text string) {
	t.Helper()
	cluster.Eventually(t, "the agent's health", func() error {
		r, err := http.Get("http://" + a.Address + "/health")
		if err != nil {
			return err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		if err == nil && (r.StatusCode != status || !strings.Contains(string(body), text)) {
			err = fmt.Errorf("%s: %s", r.Status, body)
		}
		return err
	})
}

// A master that can't write its registry stops and says why. Tasks keep running, and the next master knows them.
func TestMasterDiskFull(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Site{Agents: 2})
	dir := filepath.Join(c.Dir, "master")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("none", dir, "tmpfs", 0, "size=1m,mode=755"); err != nil {
		t.Fatal(err)
	}
	filler := filepath.Join(dir, "filler")
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
		c.Stop()
	})
	t.Cleanup(func() {
		_ = os.Remove(filler)
		c.End()
	})
	c.Master.Start()
	c.Agents[0].Start()
	if r := c.Mezzo("wait", "--timeout", cluster.Timeout.String()); r.Status != 0 {
		t.Fatal(r)
	}
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("stays"))
	stay := cluster.ProcessesOf(t, f.Await("stays", mesos.TaskState_TASK_RUNNING))
	fill(t, filler)
	c.Agents[1].Start()                               // which is to be written down
	for i := 0; i < 1000 && c.Master.Running(); i++ { // the registry's file may still have room for a few entries
		other := cluster.NewFramework(t, c)
		_ = other.Subscribe() // the master may end now
		other.Disconnect()
	}
	c.Master.Wait()
	if !strings.Contains(c.Master.Output(), "mezzo: write registry: ") || !strings.Contains(c.Master.Output(), "no space left on device") {
		t.Error("the master does not say why it has ended")
	}
	mustSay(t, cluster.Command(t, "mezzo", c.Master.Args...), 1, dir, "no space left on device")
	allSame(t, stay)
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	c.Master.Start()
	c.Wait()
	f.Resubscribe()
	f.Kill("stays", 0)
	f.End("stays", "STARTING RUNNING KILLED")
}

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
}
