//go:build linux

package gpu

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// listing is a driver that lists a process as the user of every GPU, unless that's 0.
type listing struct {
	fake
	pid atomic.Int64
}

func (l *listing) Users(string) Users {
	if pid := int(l.pid.Load()); pid != 0 {
		return Users{Computing: []int{pid}}
	}
	return Users{}
}

// withOwner returns an isolator with two GPUs, which are /dev/full and /dev/zero. The container "owner" has the first one.
func withOwner(t *testing.T) (*Isolator, *listing) {
	t.Helper()
	d := &listing{fake: fake{gpus: []GPU{
		{UUID: "a", Devices: []isolator.Device{{Major: 1, Minor: 7}}}, {UUID: "b", Devices: []isolator.Device{{Major: 1, Minor: 5}}},
	}}}
	i, err := New(t.Context(), host(t), Config{}, d)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.end.Store(true) })
	i.ledger.restore(map[string][]string{"owner": {"a"}, "neighbor": {"b"}}, nil)
	return i, d
}

// hold starts a container without GPUs whose process has a device open.
func hold(t *testing.T, i *Isolator, device string, uid uint32) *exec.Cmd {
	t.Helper()
	folder, ok := newCgroup(t, "/sys/fs/cgroup", unix.CGROUP2_SUPER_MAGIC)
	if !ok {
		folder, _ = newCgroup(t, "/sys/fs/cgroup/devices", unix.CGROUP_SUPER_MAGIC)
	}
	file, err := os.Open(device)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd := exec.Command("sleep", "1000")
	cmd.ExtraFiles, cmd.SysProcAttr = []*os.File{file}, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid}}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { end(cmd) })
	if err := os.WriteFile(folder+"/cgroup.procs", []byte(strconv.Itoa(cmd.Process.Pid)), 0); err != nil {
		t.Fatal(err)
	}
	i.ledger.share(filepath.Base(folder), "")
	return cmd
}

// end terminates a process, and reports whether it had been killed before.
func end(cmd *exec.Cmd) bool {
	_ = cmd.Process.Signal(syscall.SIGTERM)
	err := cmd.Wait()
	return err != nil && strings.Contains(err.Error(), "killed")
}

func release(t *testing.T, i *Isolator) {
	t.Helper()
	if err := i.Cleanup(t.Context(), isolator.CleanupRequest{Container: isolator.Container{ID: "owner"}}); err != nil {
		t.Fatal(err)
	}
}

func checkAgain(t *testing.T, i *Isolator) {
	i.monitor.withhold(i.ledger.gpus)
	i.monitor.recheck(t.Context(), i.ledger.gpus)
}

// When a task ends, processes of other tasks that still have its GPU open are killed.
func TestHolders(t *testing.T) {
	t.Parallel()
	i, _ := withOwner(t)
	const nobody = 65534
	holder, other, monitoring := hold(t, i, "/dev/full", nobody), hold(t, i, "/dev/urandom", nobody), hold(t, i, "/dev/full", 0)
	release(t, i)
	i.monitor.mu.Lock()
	for i.monitor.state["a"].withheld > 0 { // on a busy machine, Cleanup stops waiting
		i.monitor.mu.Unlock()
		time.Sleep(time.Millisecond)
		i.monitor.mu.Lock()
	}
	i.monitor.mu.Unlock()
	if !end(holder) || end(other) || end(monitoring) {
		t.Error("the holder wasn't killed, or another process was")
	}
	checkAgain(t, i)
	if _, err := i.ledger.take("next", 1, i.monitor.works); err != nil {
		t.Error(err)
	}
}

// The driver lists what a process has set up on a GPU under its ID, even if the process has passed that on and ended.
func TestUsersThatEnded(t *testing.T) {
	t.Parallel()
	i, d := withOwner(t)
	d.pid.Store(1 << 30) // above the kernel's highest ID
	release(t, i)
	if _, err := i.ledger.take("next", 1, i.monitor.works); err == nil {
		t.Error("the next task got a GPU that is still in use")
	}
	d.pid.Store(0)
	checkAgain(t, i)
	if _, err := i.ledger.take("next", 1, i.monitor.works); err != nil {
		t.Error(err)
	}
}

// While the driver lists a process that has ended, the kernel can give its ID to another tenant's process.
func TestReusedProcessID(t *testing.T) {
	t.Parallel()
	i, d := withOwner(t)
	bystander := hold(t, i, "/dev/urandom", 65534)
	d.pid.Store(int64(bystander.Process.Pid))
	release(t, i)
	if _, err := i.ledger.take("next", 1, i.monitor.works); err == nil {
		t.Error("the next task got a GPU that is still in use")
	}
	if end(bystander) {
		t.Error("a process that never had the GPU was killed")
	}
}

// With cgroups version 1, a process seems to leave its container when its first thread exits. Its other threads can still use a GPU.
func TestIntruderWithoutFirstThread(t *testing.T) {
	t.Parallel()
	i, _ := withOwner(t)
	folder, ok := newCgroup(t, "/sys/fs/cgroup", unix.CGROUP2_SUPER_MAGIC)
	if !ok {
		folder, _ = newCgroup(t, "/sys/fs/cgroup/devices", unix.CGROUP_SUPER_MAGIC)
	}
	i.ledger.share(filepath.Base(folder), "")
	// The parent stands for mezzo-init. The child prints its ID when its first thread has exited.
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", `import ctypes, os, sys, threading, time
with open(sys.argv[1] + "/cgroup.procs", "w") as procs:
    procs.write("0")
if os.fork():
    sys.exit(os.wait()[1])
gpu = open("/dev/full")
os.setuid(65534)
def stay():
    while "zombie" not in open("/proc/self/status").read():
        time.sleep(0.001)
    print(os.getpid(), flush=True)
    sys.stdin.read()
    os._exit(0)
threading.Thread(target=stay).start()
ctypes.CDLL(None).pthread_exit(0)`, folder)
	input, _ := cmd.StdinPipe()
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var pid int
	if _, err := fmt.Fscan(output, &pid); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) { // where the search can't run out of time
		if got := i.holders("a", time.Now()); !slices.Equal(got, []int{pid}) {
			t.Errorf("the search finds %v, want %d", got, pid)
		}
	})
	intruder, _, err := i.inspect("a", pid, time.Now())
	_, _ = input.Close(), cmd.Wait()
	if status := cmd.ProcessState.ExitCode(); !intruder || err != nil || status != int(syscall.SIGKILL) {
		t.Errorf("got %t, %v; the process ended with %d, want it killed", intruder, err, status)
	}
}

// The search ends when its time is up, however many processes are left.
func TestSearchEnds(t *testing.T) {
	t.Parallel()
	i, _ := withOwner(t)
	hold(t, i, "/dev/full", 65534)
	synctest.Test(t, func(t *testing.T) { // where the clock stands still
		for age, want := range map[time.Duration]int{2 * thoroughSearch: 1, 2 * searchTimeout: 0} {
			if got := i.holders("a", time.Now().Add(-age)); len(got) != want {
				t.Errorf("after %v, the search finds %v, want %d processes", age, got, want)
			}
		}
	})
}

// slow is a driver that works, but whose checks wait while it has a channel.
type slow struct {
	listing
	wait atomic.Pointer[chan struct{}]
}

func (s *slow) Shared() ([]isolator.Device, error) { return nil, nil }

func (s *slow) Check(uuid string) (isolator.GPUUsage, error) {
	if wait := s.wait.Load(); wait != nil {
		<-*wait
	}
	return s.listing.Check(uuid)
}

// The agent offers a GPU again when Cleanup returns. The next task waits until it's safe to use, but not forever.
func TestPrepareWaits(t *testing.T) {
	dir := host(t)
	synctest.Test(t, func(t *testing.T) {
		d := &slow{listing: listing{fake: fake{gpus: []GPU{{UUID: "a"}}}}}
		i, err := New(t.Context(), dir, Config{}, d)
		if err != nil {
			t.Fatal(err)
		}
		i.ledger.restore(map[string][]string{"owner": {"a"}}, nil)
		r, _ := resource.Parse("gpus:1", "*")
		next := func(when string, ok bool, least, most time.Duration) {
			began := time.Now()
			_, err := i.Prepare(t.Context(), isolator.Spec{Container: isolator.Container{ID: "owner"}, Resources: r})
			if took := time.Since(began); (err == nil) != ok || took < least || took > most {
				t.Errorf("%s: Prepare took %v: %v", when, took, err)
			}
		}
		wait := make(chan struct{})
		d.wait.Store(&wait)
		release(t, i)
		time.AfterFunc(time.Second, func() { close(wait) })
		next("during the check", true, time.Second, 2*time.Second)
		d.pid.Store(1 << 30)
		release(t, i)
		next("while a process keeps it", false, awaitTimeout, awaitTimeout+time.Second)
		d.pid.Store(0)
		next("when that has ended", true, 0, 2*checkInterval)
		d.end.Store(true)
		time.Sleep(2 * checkInterval)
	})
}
