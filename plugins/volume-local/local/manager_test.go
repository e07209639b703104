//go:build linux

package local

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

func (m *machine) list() []volume.Info {
	m.t.Helper()
	all, err := m.ListVolumes(m.t.Context(), volume.ListVolumesRequest{})
	m.must(err)
	return all
}

func TestListedUsage(t *testing.T) {
	m := newMachine(t, Config{})
	m.must(store(m.mount("data", "100MiB"), "file", 20*mib))
	for _, when := range []string{"mounted", "unmounted"} {
		if all := m.list(); len(all) != 1 || all[0].SizeBytes != 100*mib || all[0].UsedBytes/mib != 20 {
			t.Errorf("%s: got %+v", when, all)
		}
		m.unmount("data")
	}
}

func TestFolderIsDeletedOnlyWhenUnused(t *testing.T) {
	m := newMachine(t, Config{Size: new(sdk.Bytes(0))})
	path, outside := m.mount("data", ""), t.TempDir()
	m.must(store(outside, "kept", 1))
	m.must(os.Symlink(outside, filepath.Join(path, "link")))
	r := volume.DeleteVolumeRequest{Volume: "data"}
	if err := m.DeleteVolume(t.Context(), r); sdk.CodeOf(err) != sdk.FailedPrecondition {
		t.Errorf("delete a folder in use: %v", err)
	}
	m.unmount("data")
	m.must(m.DeleteVolume(t.Context(), r))
	if left, err := os.ReadDir(m.folder); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	m.expectFile(outside, "kept", 1)
}

// A volume keeps its reserved space, even if the reserve setting is turned off later.
func TestReservedVolumeStaysReserved(t *testing.T) {
	m := newMachine(t, Config{Reserve: true})
	m.mount("data", "20MiB")
	m.unmount("data")
	m.must(m.GrowVolume(t.Context(), volume.GrowVolumeRequest{Volume: "data", SizeBytes: 40 * mib}))
	m.config.Reserve = false
	path := m.mount("data", "")
	m.expectRoom(path, 25*mib, 40*mib)
	m.unmount("data")
	m.must(awaitDetached(t.Context(), filepath.Join(m.folder, "data")))
	var file unix.Stat_t
	if m.must(unix.Stat(filepath.Join(m.folder, "data"), &file)); file.Blocks*512 < 40*mib {
		t.Errorf("only %d bytes are reserved", file.Blocks*512)
	}
}
