//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// On some kernels, a task can block reads of its /proc/PID/stat. These tests replace that file, so they notice if the agent reads it.

// withStat calls f on a thread that sees a fake /proc/PID/stat for a process.
func withStat(t *testing.T, pid int, text string, f func()) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "stat")
	err := kernel.OnOwnThread(func() error {
		err := errors.Join(os.WriteFile(file, []byte(text), 0o600), syscall.Unshare(syscall.CLONE_NEWNS))
		if err == nil {
			err = syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SLAVE, "")
		}
		if err == nil {
			err = syscall.Mount(file, "/proc/"+itoa(pid)+"/stat", "", syscall.MS_BIND, "")
		}
		if err == nil {
			f()
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestRestartDoesntWaitForGuests(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	pid := r.launch(r.group("group"), r.nested("group", "guest", "exec sleep 1000"))
	withStat(t, pid, "", r.restart)
	for _, c := range r.recovered {
		if c.State != containerizer.Running {
			t.Errorf("%s is %v", c.ID, c.State)
		}
	}
}

func TestUsageDoesntWaitForOtherContainers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	measured, other := r.launch(r.group("measured")), r.launch(r.group("other"))
	b, err := os.ReadFile("/proc/" + itoa(other) + "/stat")
	if err != nil {
		t.Fatal(err)
	}
	const parent = 3
	fields := strings.Fields(string(b))
	fields[parent] = itoa(measured)
	withStat(t, other, strings.Join(fields, " "), func() {
		usage, err := r.c.Usage(t.Context(), []string{"measured"})
		if n := usage["measured"].Processes; err != nil || n == nil || *n != 1 {
			t.Errorf("got %+v, %v; want one process", usage, err)
		}
	})
}
