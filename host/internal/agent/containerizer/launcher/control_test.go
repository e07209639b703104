//go:build linux

package launcher

import (
	"os/exec"
	"syscall"
	"testing"
)

// The mezzo-init of an older release has no control socket, and gets signals itself.
func TestSignalWithoutControlSocket(t *testing.T) {
	t.Parallel()
	l, err := New(Config{Instance: "old", RuntimeDir: t.TempDir(), InitPath: "/bin/true", FetchPath: "/bin/true"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	old := exec.Command("sleep", "300")
	if err := old.Start(); err != nil {
		t.Fatal(err)
	}
	start, err := startTime(old.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	c, err := l.restore("old", record{Version: 1, Boot: l.boot, Pid: old.Process.Pid, Start: start})
	if err != nil {
		t.Fatal(err)
	}
	c.begin()
	if err := c.signal(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	_ = old.Wait()
	if status, ok := old.ProcessState.Sys().(syscall.WaitStatus); !ok || status.Signal() != syscall.SIGTERM {
		t.Errorf("it ended with %v", old.ProcessState)
	}
	c.release()
}
