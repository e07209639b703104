package inventory

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
)

func TestFitness(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"); err != nil {
		t.Fatalf("mount a small disk, which takes root: %v", err)
	}
	defer syscall.Unmount(dir, 0)
	sandbox := filepath.Join(dir, "sandbox")
	if err := os.Mkdir(sandbox, 0o700); err != nil {
		t.Fatal(err)
	}
	use := func(folder string, mib int) {
		if err := os.WriteFile(filepath.Join(folder, "filler"), make([]byte, mib<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	down, now := "", time.Now()
	f := &Fitness{workDir: folder{"work_dir", dir, 2 << 20}, runtimeDir: folder{"runtime_dir", dir, 1}, downPlugin: func() string { return down }}
	want := func(when string, cause agent.RefusalCause, machinesFault bool) {
		t.Helper()
		before := f.last.Cause
		if changed := f.check(now); f.last.Cause != cause || changed != (before != cause) {
			t.Errorf("%s: %+v, changed: %t", when, f.last, changed)
		}
		if fault := f.Fault(sandbox); (fault != "") != machinesFault {
			t.Errorf("%s: the machine's fault is %q", when, fault)
		}
	}
	want("at first", "", false)
	use(dir, 7)
	want("others have filled the disk", agent.DiskFull, true)
	use(dir, 5)
	want("barely enough room", agent.DiskFull, false)
	use(dir, 0)
	want("room again", "", false)
	use(sandbox, 7)
	want("the launch has filled the disk", agent.DiskFull, false)
	use(sandbox, 0)
	want("its sandbox is empty", "", false)

	down = `isolator "linux"`
	want("a plugin restarts", "", true)
	now = now.Add(pluginGrace)
	want("it stays down", agent.PluginDown, true)
	down = ""
	want("it's back", "", false)
}
