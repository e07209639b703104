//go:build linux

package launcher

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// If mezzo-init was killed while the agent was down, its status file has a process ID that may be somebody else's by now.
func TestRecoverySparesReusedProcessIDs(t *testing.T) {
	t.Parallel()
	l, err := New(Config{Instance: "stale", RuntimeDir: t.TempDir(), InitPath: "/bin/true", FetchPath: "/bin/true"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for id, r := range map[string]record{"task": {Boot: l.boot}, "rebooted": {Boot: "earlier"}, "session": {Boot: l.boot, Debug: true}} {
		other := exec.Command("sleep", "300")
		other.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
		status := initproto.AppendRecord(initproto.AppendRecord(nil, initproto.Released, 0), initproto.Spawned, uint32(other.Process.Pid))
		if err := os.WriteFile(l.statusFile(id), status, 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := l.restore(id, r)
		if err != nil {
			t.Fatal(err)
		}
		c.runtime.exit(c)
		_ = other.Process.Signal(syscall.SIGTERM)
		_ = other.Wait()
		if got, ok := other.ProcessState.Sys().(syscall.WaitStatus); !ok || got.Signal() != syscall.SIGTERM {
			t.Errorf("%s: the agent killed an unrelated process: %v", id, other.ProcessState)
		}
	}
}

// mezzo-init can outlive its command for a long time, for example while a client doesn't read the output.
func TestKillingSparesReusedProcessIDs(t *testing.T) {
	t.Parallel()
	other := exec.Command("sleep", "300")
	other.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	c := &container{ctx: t.Context(), file: t.TempDir() + "/status", plain: true, process: &osProcess{}}
	status := initproto.AppendRecord(initproto.AppendRecord(nil, initproto.Spawned, uint32(other.Process.Pid)), initproto.Reaped, 0)
	if err := errors.Join(os.WriteFile(c.file, status, 0o600), killAll(c.process, c.file, c.plain)); err != nil {
		t.Error(err)
	}
	(&initRuntime{}).exit(c)
	_ = other.Process.Signal(syscall.SIGTERM)
	_ = other.Wait()
	if got, ok := other.ProcessState.Sys().(syscall.WaitStatus); !ok || got.Signal() != syscall.SIGTERM {
		t.Errorf("the agent killed an unrelated process: %v", other.ProcessState)
	}
}
