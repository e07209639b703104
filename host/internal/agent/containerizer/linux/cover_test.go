//go:build linux

package linux_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// The agent's folders stay hidden from whoever has a volume open when its container ends. That also works if only another user can enter the volume.
func TestVolumeStaysCovered(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	if err := errors.Join(os.Chown(r.folder, 4711, 4711), os.Chmod(r.folder, 0o700)); err != nil {
		t.Fatal(err)
	}
	spec := r.shell("c", "exec sleep 1000")
	spec.LocalVolumes = []containerizer.LocalVolume{{HostPath: r.folder, Path: "v"}}
	process, volume := "/proc/"+itoa(r.launch(spec)), spec.Sandbox+"/v"
	// A second cover would belong to an unlocked copy of the volume, which unmounting the volume would reveal.
	if mounts, _ := os.ReadFile(process + "/mounts"); strings.Count(string(mounts), " "+volume+"/run ") != 1 {
		t.Fatalf("the runtime folder must have exactly one cover:\n%s", mounts)
	}
	// Newer kernels show nothing after the end, even without locks. So check a lock, too: not even root can remove such a mount.
	out, _ := exec.Command("/bin/busybox", "nsenter", "-m"+process+"/ns/mnt", "/bin/busybox", "umount", volume+"/run").CombinedOutput()
	if !strings.Contains(string(out), "Invalid argument") {
		t.Errorf("the runtime folder's cover isn't locked: umount says %q", out)
	}
	open := keepOpen(t, process+"/root"+volume)
	r.c.Destroy(t.Context(), spec.ID)
	want[containerizer.Exited](r, spec.ID)
	want[containerizer.Cleaned](r, spec.ID)
	if names, _ := os.ReadDir(open + "/sandboxes"); len(names) > 0 {
		t.Errorf("the volume shows the sandboxes %v", names)
	}
}

// keepOpen opens a folder until the test ends, and returns a path that leads to it.
func keepOpen(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return "/proc/self/fd/" + itoa(int(f.Fd()))
}
