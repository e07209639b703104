//go:build linux

package local

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// use mounts a volume for the team web, with a size unless that is empty.
func (m *machine) use(name, size string) string {
	m.t.Helper()
	r := volume.MountRequest{Instance: "i", Volume: name, Principal: "web", UID: nobody}
	if size != "" {
		r.Options = map[string]string{"size": size}
	}
	got, err := m.Mount(m.t.Context(), r)
	m.must(err)
	return got.Path
}

func (m *machine) release(name string) {
	m.t.Helper()
	m.must(m.Unmount(m.t.Context(), volume.UnmountRequest{Instance: "i", Volume: name}))
}

func (m *machine) listed(name string) volume.Info {
	m.t.Helper()
	all, err := m.ListVolumes(m.t.Context(), volume.ListVolumesRequest{Instance: "i"})
	m.must(err)
	for _, info := range all {
		if info.Volume == name {
			return info
		}
	}
	m.t.Fatalf("%s isn't listed", name)
	return volume.Info{}
}

func TestVolumeWithoutSizeTakesTheTeamsShare(t *testing.T) {
	for name, prepare := range map[string]func(*machine){
		"new": func(*machine) {},
		"from an earlier release": func(m *machine) {
			m.config.TeamShare = 0
			m.use("data", "")
			m.release("data")
			m.config.TeamShare = 0.5
		},
		"restored with a size": func(m *machine) {
			m.use("scratch", "20MiB")
			m.release("scratch")
			m.must(m.RenameVolume(m.t.Context(), volume.RenameVolumeRequest{Volume: "scratch", To: "data"}))
		},
		"imported with a size": func(m *machine) {
			_, err := m.ImportVolume(m.t.Context(), volume.Target{Volume: "data", SizeBytes: 20 * mib}, bytes.NewReader(make([]byte, 1024)))
			m.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSharedMachine(t, 0.5)
			prepare(m)
			if n := m.fillUp(m.use("data", "")); n < 85 || n > 100 {
				t.Errorf("the volume took %d MiB, but the share is 100 MiB", n)
			}
			for _, when := range []string{"mounted", "unmounted"} {
				if got := m.listed("data"); !got.Grows || got.UsedBytes < got.CapacityBytes/100*90 {
					t.Errorf("%s and full: listed as %+v", when, got)
				}
				m.release("data")
			}
		})
	}
}

func TestOtherTasksDoNotLiftASize(t *testing.T) {
	m := newSharedMachine(t, 0.5)
	m.use("data", "20MiB")
	m.release("data")
	m.expectRoom(m.use("data", ""), 10*mib, 20*mib)
	if m.listed("data").Grows {
		t.Error("a volume with a size is listed as growing")
	}
}

func TestTeamCanHaveManyVolumesWithoutSize(t *testing.T) {
	m := newSharedMachine(t, 0.8)
	for n := range 30 {
		m.use(fmt.Sprint("empty", n), "")
		m.release(fmt.Sprint("empty", n))
	}
	m.must(store(m.use("last", ""), "file", 100*mib))
}

func TestListedFullnessIsThatOfDf(t *testing.T) {
	m := newMachine(t, Config{})
	path := m.use("data", "32MiB")
	if err := store(path, "big", 32*mib); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	var fs unix.Statfs_t
	m.must(unix.Statfs(path, &fs))
	used, available := (fs.Blocks-fs.Bfree)*uint64(fs.Frsize), fs.Bavail*uint64(fs.Frsize)
	if got := m.listed("data"); got.UsedBytes != used || got.CapacityBytes != used+available {
		t.Errorf("listed as %+v, but df has %d used and %d available", got, used, available)
	}
	m.release("data")
	m.must(awaitDetached(t.Context(), m.folder+"/data"))
	if got := m.listed("data"); got.UsedBytes < got.CapacityBytes/100*95 {
		t.Errorf("unmounted and full: listed as %+v", got)
	}
}

func TestLargeVolumeGetsMoreOfTheRoom(t *testing.T) {
	large, small, limited := &claim{wanted: 1 << 40, data: 900 * mib}, &claim{wanted: 1 << 40}, &claim{wanted: mib}
	divide(501*mib, []*claim{large, small, limited})
	if got := [3]int64{(large.given + 9) / mib, (small.given + 9) / mib, limited.given / mib}; got != [3]int64{400, 100, 1} {
		t.Errorf("got %v MiB", got)
	}
}

func TestGrownVolumeShowsItsRoomBesideOneWithoutSize(t *testing.T) {
	m := newSharedMachine(t, 0.8)
	m.must(store(m.use("elastic", ""), "file", 40*mib))
	m.use("data", "16MiB")
	m.release("data")
	m.must(m.GrowVolume(t.Context(), volume.GrowVolumeRequest{Instance: "i", Volume: "data", SizeBytes: 70 * mib}))
	promised := m.listed("data")
	m.use("data", "16MiB")
	got := m.listed("data")
	if got.CapacityBytes < 58*mib || promised.CapacityBytes > got.CapacityBytes+mib || promised.UsedBytes > mib {
		t.Errorf("unmounted, it's listed as %+v, and mounted as %+v", promised, got)
	}
}

// newCrowdedMachine returns a machine on which four empty volumes without a size have a share of 160 MiB, and the path of "data".
func newCrowdedMachine(t *testing.T) (m *machine, data string) {
	t.Helper()
	m = newSharedMachine(t, 0.8)
	for _, name := range []string{"a", "b", "c", "data"} {
		data = m.use(name, "")
	}
	return m, data
}

func TestGrowSetsRoomAsideForVolumeWithoutSize(t *testing.T) {
	m, _ := newCrowdedMachine(t)
	grow := func(name string, size uint64) error {
		return m.GrowVolume(t.Context(), volume.GrowVolumeRequest{Instance: "i", Volume: name, SizeBytes: size})
	}
	m.must(grow("data", 100*mib))
	if err := grow("a", 100*mib); err == nil {
		t.Error("the same room was set aside twice")
	}
	var sum uint64
	for _, name := range []string{"a", "b", "c", "data"} {
		sum += m.listed(name).CapacityBytes
	}
	if other := m.listed("b").CapacityBytes; sum > 160*mib || other < 4*mib {
		t.Errorf("the volumes can take %d MiB together, and another one %d MiB", sum/mib, other/mib)
	}
	m.release("data")
	if got := m.listed("data"); got.CapacityBytes < 100*mib || !got.Grows {
		t.Errorf("unmounted, it's listed as %+v", got)
	}
	m.must(store(m.use("data", ""), "file", 100*mib))
}

func TestRetryGetsMostOfTheRoom(t *testing.T) {
	m, data := newCrowdedMachine(t)
	if err := store(data, "file", 70*mib); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	m.must(m.ration())
	m.must(os.Remove(data + "/file"))
	m.must(m.ration())
	m.must(store(data, "file", 70*mib))
}
