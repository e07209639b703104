//go:build linux && !cgroups2

package linux_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// The mounts that protect /proc and /sys stay in place when a container ends. This holds for every user, because any user can pass descriptors to
// root in another container.
func TestCoversOutliveContainer(t *testing.T) {
	t.Parallel()
	r, _ := withImage(t, nil)
	for _, user := range []string{"root", "nobody"} {
		spec := r.shell(user, "echo 500 >/proc/self/oom_score_adj; echo ready; exec sleep 1000")
		spec.User = user
		process := "/proc/" + itoa(r.launch(spec))
		r.awaitOutput(user, "ready")
		if stderr := r.read(user, "stderr"); stderr != "" {
			t.Errorf("%s: %s", user, stderr)
		}
		// Newer kernels show nothing after the container ends, even without locks. So also check a lock directly: not even root can
		// remove a locked mount.
		out, _ := exec.Command("/bin/busybox", "nsenter", "-m"+process+"/ns/mnt", "/bin/umount", "/proc/fs").CombinedOutput()
		if !strings.Contains(string(out), "Invalid argument") {
			t.Errorf("%s: /proc/fs isn't locked: umount says %q", user, out)
		}
		proc, sys := keepOpen(t, process+"/root/proc"), keepOpen(t, process+"/root/sys")
		r.c.Destroy(t.Context(), user)
		want[containerizer.Exited](r, user)
		want[containerizer.Cleaned](r, user)
		if f, err := os.OpenFile(proc+"/sys/kernel/hostname", os.O_WRONLY, 0); err == nil {
			_ = f.Close()
			t.Errorf("%s: /proc/sys is writable", user)
		}
		if b, _ := os.ReadFile(proc + "/interrupts"); len(b) > 0 {
			t.Errorf("%s: /proc/interrupts isn't hidden", user)
		}
		if names, _ := os.ReadDir(sys + "/firmware"); len(names) > 0 {
			t.Errorf("%s: /sys/firmware has %v", user, names)
		}
	}
}
