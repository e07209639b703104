//go:build linux && !cgroups2

package linux_test

import "testing"

// While a task reads /proc/locks, nobody on the machine can lock a file, and the task decides how long that takes.
func TestListOfLocksIsHidden(t *testing.T) {
	t.Parallel()
	plain := newRig(t)
	image, _ := withImage(t, nil)
	for _, c := range []struct {
		name       string
		rig        *rig
		unconfined bool
		want       string
	}{
		{"plain", plain, false, "hidden\n"},
		{"image", image, false, "hidden\n"},
		{"unconfined", plain, true, ""}, // hiding the file would keep it from mounting /proc in a user namespace
	} {
		spec := c.rig.shell(c.name, "test -c /proc/locks && echo hidden")
		spec.User, spec.Linux.Unconfined = "nobody", c.unconfined
		if _, stdout, stderr := c.rig.runToEnd(spec); stdout != c.want || stderr != "" {
			t.Errorf("%s: stdout %q, stderr %q", c.name, stdout, stderr)
		}
	}
}
