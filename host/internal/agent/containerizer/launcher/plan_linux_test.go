package launcher

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// TestV1Cluster in test/vm checks this on a kernel where any user can write to cgroup.event_control.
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
