//go:build linux

package local

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

const mib = 1 << 20

// machine runs the plugin on its own small disk.
//
// Tests that mount images must not run in parallel. Between fork and exec, a child process has copies of every test's open
// files. Those copies keep the other tests' volumes mounted, and keep deleted files on the disk.
type machine struct {
	*Volumes
	t    *testing.T
	disk string
}

func newMachine(t *testing.T, c Config) *machine {
	t.Helper()
	m := &machine{t: t, disk: t.TempDir()}
	m.must(unix.Mount("tmpfs", m.disk, "tmpfs", 0, "size=200m,mode=700"))
	t.Cleanup(func() { _ = unix.Unmount(m.disk, unix.MNT_DETACH) })
	var err error
	m.Volumes, err = New(t.Context(), sdk.Host{DataDir: m.disk, Logger: slog.New(slog.DiscardHandler)}, c)
	m.must(err)
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) tryMount(name, size string) (string, error) {
	r := volume.MountRequest{Volume: name}
	if size != "" {
		r.Options = map[string]string{"size": size}
	}
	got, err := m.Mount(m.t.Context(), r)
	return got.Path, err
}

func (m *machine) mount(name, size string) string {
	m.t.Helper()
	path, err := m.tryMount(name, size)
	m.must(err)
	return path
}

func (m *machine) unmount(name string) {
	m.t.Helper()
	m.must(m.Unmount(m.t.Context(), volume.UnmountRequest{Volume: name}))
}

// store writes a file all the way to the disk.
func store(folder, name string, size int) error {
	f, err := os.Create(filepath.Join(folder, name))
	if err != nil {
		return err
	}
	_, err = f.WriteString(strings.Repeat("x", size))
	return errors.Join(err, f.Sync(), f.Close())
}

func (m *machine) expectFile(folder, name string, size int) {
	m.t.Helper()
	if got, err := os.ReadFile(filepath.Join(folder, name)); string(got) != strings.Repeat("x", size) {
		m.t.Errorf("file %s is damaged: %d of %d bytes, %v", name, len(got), size, err)
	}
}

// expectRoom checks that a volume has room for one size, but not for another.
func (m *machine) expectRoom(folder string, fits, fails int) {
	m.t.Helper()
	m.must(store(folder, "probe", fits))
	if err := store(folder, "probe", fails); !errors.Is(err, unix.ENOSPC) {
		m.t.Errorf("write %d MiB: got %v, want ENOSPC", fails/mib, err)
	}
	m.must(os.Remove(filepath.Join(folder, "probe")))
}

func TestVolumeHasATenthOfTheDiskAndTakesWhatItUses(t *testing.T) {
	m := newMachine(t, Config{})
	path := m.mount("data", "")
	if all, free, _ := space(m.disk); all-free > 2*mib {
		t.Errorf("an empty volume takes %d bytes", all-free)
	}
	m.expectRoom(path, 15*mib, 20*mib)
	for _, name := range strings.Split("abcdefghijk", "") { // together, these volumes are larger than the disk
		m.mount(name, "")
	}
}

func TestVolumeGrowsAndNeverShrinks(t *testing.T) {
	m := newMachine(t, Config{})
	path := m.mount("data", "10MiB")
	m.must(store(path, "kept", mib))
	m.expectRoom(path, 5*mib, 10*mib)
	for _, size := range []string{"60MB", "10MiB", ""} {
		m.unmount("data")
		m.expectRoom(m.mount("data", size), 45*mib, 60*mib)
		m.expectFile(path, "kept", mib)
	}
}

// Only a plugin with CAP_SYS_RESOURCE can grow a mounted volume. Without that capability, the plugin returns an error,
// and finishes growing the volume at the next mount.
func TestVolumeInUseGrows(t *testing.T) {
	m := newMachine(t, Config{})
	path := m.mount("data", "10MiB")
	m.must(store(path, "kept", mib))
	if _, err := m.tryMount("data", "60MiB"); err != nil {
		if !strings.Contains(err.Error(), "Permission denied") || !strings.Contains(err.Error(), "next mounted") {
			t.Fatal(err)
		}
		m.mount("data", "10MiB") // other tasks can still use the volume
		m.unmount("data")
		m.mount("data", "")
	}
	m.expectRoom(path, 45*mib, 60*mib)
	m.expectFile(path, "kept", mib)
}

// Without reserved space, a full disk makes fsync fail. What was stored before is safe.
func TestSparseVolumeOnFullDisk(t *testing.T) {
	m := newMachine(t, Config{})
	path := m.mount("data", "50MiB")
	m.must(store(path, "kept", 4*mib))
	if err := store(m.disk, "filler", 200*mib); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("fill the disk: got %v, want ENOSPC", err)
	}
	if store(path, "lost", 20*mib) == nil {
		t.Error("a write to the full disk seems to have worked")
	}
	m.unmount("data")
	m.must(os.Remove(filepath.Join(m.disk, "filler")))
	m.expectFile(m.mount("data", ""), "kept", 4*mib)
	m.must(store(path, "more", 20*mib))
}

func TestRefusedSizes(t *testing.T) {
	for _, c := range []struct {
		config     Config
		size, says string
	}{
		{Config{}, "0", "at least 8MiB"},
		{Config{}, "-1GB", "not a size"},
		{Config{}, "lots", "not a size"},
		{Config{}, "1TB", "the whole disk has 200 MiB"},
		{Config{MaxSize: 30 * mib}, "31MiB", "max_size is 30 MiB"},
		{Config{MaxSizePerUser: 30 * mib}, "31MiB", "max_size_per_user is 30 MiB"},
		{Config{MaxSizePerUser: 90 * mib, MaxTotalSize: 30 * mib}, "31MiB", "max_total_size is 30 MiB"},
		{Config{Reserve: true}, "199MiB", "are free"},
	} {
		m := newMachine(t, c.config)
		m.must(store(m.disk, "other", 2*mib))
		m.mount("old", "8MiB")
		m.unmount("old")
		for _, name := range []string{"new", "old"} {
			if _, err := m.tryMount(name, c.size); err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s volume of %s: got %v, want %s", name, c.size, err, c.says)
			}
		}
		m.expectRoom(m.mount("old", ""), mib, 8*mib)
	}
}

// The default size fits the limits that the operator has set.
func TestDefaultSize(t *testing.T) {
	const gib = 1 << 30
	for want, c := range map[int64]Config{
		100 * gib: {},
		0:         {Size: new(sdk.Bytes(0))},
		3 * gib:   {MaxSize: 3 * gib},
		5 * gib:   {MaxTotalSize: 100 * gib},
		gib:       {MaxSizePerUser: 2 * gib},
		64 * mib:  {MaxSizePerUser: 64 * mib},
	} {
		if got := c.defaultSize(1000 * gib); got != want {
			t.Errorf("%+v: got %d, want %d", c, got, want)
		}
	}
}

func TestTeamsInUserNamespacesHaveTheirOwnShares(t *testing.T) {
	m := newMachine(t, Config{MaxSizePerUser: 12 * mib})
	for _, c := range []struct {
		volume, principal string
		fits              bool
	}{{"a", "web", true}, {"b", "shop", true}, {"c", "web", false}} {
		_, err := m.Mount(t.Context(), volume.MountRequest{
			Volume: c.volume, Principal: c.principal, UID: nobody, GID: nobody, Options: map[string]string{"size": "8MiB"},
		})
		if (err == nil) != c.fits {
			t.Errorf("volume %s of %s: %v", c.volume, c.principal, err)
		}
		m.unmount(c.volume)
	}
}
