//go:build linux

package linux

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// The hierarchy becomes read-only if any user can write to cgroup.event_control. TestV1Cluster in test/vm checks this on a real kernel.
func TestOpenCgroupEventsAreProtected(t *testing.T) {
	t.Parallel()
	for mode, want := range map[os.FileMode]bool{0o222: true, 0o200: false} {
		hierarchy := t.TempDir()
		file := filepath.Join(hierarchy, "cgroup.event_control")
		if err := errors.Join(os.WriteFile(file, nil, 0), os.Chmod(file, mode)); err != nil {
			t.Fatal(err)
		}
		p := &initproto.Plan{Namespaces: true, SwitchUser: true}
		protectCgroups(p, hierarchy)
		if got := len(p.Mounts) == 1 && p.Mounts[0].Target == hierarchy && p.Mounts[0].Flags&unix.MS_RDONLY != 0; got != want {
			t.Errorf("with the mode %o, the mounts are %+v", mode, p.Mounts)
		}
	}
}

// Only mezzo-init's first thread is sure to be in the container, so the runtime must never enter another thread's namespaces.
func TestOtherThreadsOfInitAreNotEntered(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3"
	fakeInit := filepath.Join(t.TempDir(), initclient.InitName)
	if err := exec.CommandContext(t.Context(), "cp", python, fakeInit).Run(); err != nil {
		t.Fatal(err)
	}
	for program, want := range map[string]bool{python: true, fakeInit: false} {
		folder := namespaceFolder(&initclient.Container{Record: initclient.Record{Guest: true, Pid: withoutFirstThread(t, program)}})
		if _, err := os.Stat(folder + "/ns/net"); (err == nil) != want {
			t.Errorf("%s: found %s: %v", program, folder, err)
		}
	}
}

// withoutFirstThread starts a process that uses 16 MiB, and returns its ID once its first thread has exited.
func withoutFirstThread(t *testing.T, python string) int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), python, "-c", `import ctypes, threading, time
memory = b"x" * (16 << 20)
def stay():
    while "zombie" not in open("/proc/self/status").read():
        time.sleep(0.001)
    print(flush=True)
    time.sleep(1000)
threading.Thread(target=stay).start()
ctypes.CDLL(None).pthread_exit(0)`)
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}
