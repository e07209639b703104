//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
)

// Only tasks that run as root see the mounts of network namespaces, even if they have an extra group, such as volume_gid.
func TestOnlyRootKeepsNetworks(t *testing.T) { //nolint:paralleltest // it changes the mounts that other tests compare
	const folder = uncounted.Networks
	if err := errors.Join(os.MkdirAll(folder, 0o700), syscall.Mount("none", folder, "tmpfs", 0, "mode=755")); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount(folder, syscall.MNT_DETACH)
	if err := os.WriteFile(folder+"/blue", nil, 0o444); err != nil {
		t.Fatal(err)
	}
	r, a, _, _ := withIsolators(t)
	a.plan.AdditionalGIDs = []uint32{54321}
	for user, want := range map[string]string{"root": "blue\n", "nobody": ""} {
		spec := r.shell(user, "ls "+folder)
		spec.User = user
		if _, stdout, stderr := r.runToEnd(spec); stdout != want {
			t.Errorf("%s sees %q, want %q; %s", user, stdout, want, stderr)
		}
	}
}
