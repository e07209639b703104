//go:build linux

package local

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

func shell(t testing.TB, folder, script string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	var problems bytes.Buffer
	cmd.Dir, cmd.Stderr = folder, &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, &problems)
	}
	return out
}

// onDisk returns a plugin that keeps its volumes on a new file system of the given type, on a loop device.
func onDisk(t testing.TB, fsType, size string, c Config) *Volumes {
	t.Helper()
	folder := t.TempDir()
	shell(t, folder, "mkdir disk; truncate -s "+size+" image; mkfs."+fsType+" -q image; mount -o loop image disk")
	t.Cleanup(func() { _ = unix.Unmount(folder+"/disk", unix.MNT_DETACH) })
	v, err := New(t.Context(), sdk.Host{DataDir: folder + "/disk", Logger: slog.New(slog.DiscardHandler)}, c)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func (m *machine) id(name string) string {
	m.t.Helper()
	for _, info := range m.list() {
		if info.Volume == name {
			return info.ID
		}
	}
	return ""
}

func (m *machine) expectRefusal(err error, code sdk.Code, text string) {
	m.t.Helper()
	if sdk.CodeOf(err) != code || err == nil || !strings.Contains(err.Error(), text) {
		m.t.Errorf("got %v (%v), want %q (%v)", err, sdk.CodeOf(err), text, code)
	}
}

// expectOnly checks that the disk has exactly these volumes, and no half-created or half-deleted ones.
func (m *machine) expectOnly(names string) {
	m.t.Helper()
	if got := strings.Join(strings.Fields(string(shell(m.t, m.folder, "ls -A"))), " "); got != names {
		m.t.Errorf("the disk has %q, want %q", got, names)
	}
}

func (m *machine) export(name string) []byte {
	m.t.Helper()
	var all bytes.Buffer
	m.must(m.ExportVolume(m.t.Context(), volume.ExportVolumeRequest{Volume: name}, &all))
	return all.Bytes()
}

func (m *machine) snapshot(from, to string) (volume.Snapshot, error) {
	return m.SnapshotVolume(m.t.Context(), volume.SnapshotVolumeRequest{Volume: from, To: to})
}

// bothKinds runs a test for volumes that are images, and for those that are folders.
func bothKinds(t *testing.T, test func(*machine)) {
	for name, size := range map[string]sdk.Bytes{"image": 32 * mib, "folder": 0} {
		t.Run(name, func(t *testing.T) { test(newMachine(t, Config{Size: &size})) })
	}
}

func TestIdentity(t *testing.T) {
	bothKinds(t, func(m *machine) {
		mount := func(id string) error {
			_, err := m.Mount(t.Context(), volume.MountRequest{Volume: "a", MustExist: true, ID: id})
			return err
		}
		rename := func(id, to string) error {
			return m.RenameVolume(t.Context(), volume.RenameVolumeRequest{Volume: "a", ID: id, To: to})
		}
		m.expectRefusal(mount(""), sdk.NotFound, "no such volume")
		m.mount("a", "")
		m.mount("b", "")
		m.unmount("b")
		id, other := m.id("a"), m.id("b")
		if id == "" || id == other {
			m.t.Fatalf("the IDs are %q and %q", id, other)
		}
		m.must(errors.Join(mount(id), mount("")))
		m.expectRefusal(mount(other), sdk.FailedPrecondition, id)
		m.expectRefusal(rename(id, "c"), sdk.FailedPrecondition, "in use")
		m.unmount("a")
		m.expectRefusal(m.DeleteVolume(t.Context(), volume.DeleteVolumeRequest{Volume: "a", ID: other}), sdk.FailedPrecondition, id)
		m.expectRefusal(rename(other, "c"), sdk.FailedPrecondition, id)
		m.expectRefusal(rename(id, "b"), sdk.FailedPrecondition, "exists already")
		m.must(errors.Join(rename(id, "c"), rename(id, "c")))
		m.expectRefusal(rename(id, "d"), sdk.NotFound, "no such volume")
		if m.expectOnly("b c"); m.id("c") != id {
			m.t.Errorf("the ID has changed from %q to %q", id, m.id("c"))
		}
	})
}

// The test simulates a power cut by copying the disk without syncing it first.
func TestNewVolumeSurvivesPowerCut(t *testing.T) {
	for _, size := range []sdk.Bytes{0, leastSize} {
		m := &machine{t: t, Volumes: onDisk(t, "ext4", "64M", Config{Size: &size})}
		m.mount("data", "")
		folder := filepath.Dir(filepath.Dir(m.folder))
		shell(t, folder, "cp image cut; mkdir after; mount -o loop cut after")
		t.Cleanup(func() { _ = unix.Unmount(folder+"/after", unix.MNT_DETACH) })
		after := &machine{t: t}
		after.Volumes, _ = New(t.Context(), sdk.Host{DataDir: folder + "/after", Logger: m.logger}, Config{})
		_, err := after.Mount(t.Context(), volume.MountRequest{Volume: "data", MustExist: true, ID: m.id("data")})
		m.unmount("data")
		after.unmount("data")
		m.must(err)
	}
}

// count writes ever higher numbers to the file "first" and then to "second", until stop is called.
func count(t testing.TB, folder string) (stop func() (longest time.Duration)) {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan time.Duration)
	write := func(n int) {
		for _, name := range []string{"first", "second"} {
			path := filepath.Join(folder, name)
			if err := errors.Join(os.WriteFile(path+".new", fmt.Append(nil, n), 0o600), os.Rename(path+".new", path)); err != nil {
				t.Error(err)
			}
		}
	}
	write(0)
	go func() {
		var longest time.Duration
		for n := 1; ctx.Err() == nil; n++ {
			began := time.Now()
			write(n)
			longest = max(longest, time.Since(began))
			time.Sleep(time.Millisecond)
		}
		result <- longest
	}()
	return func() time.Duration { cancel(); return <-result }
}

func TestSnapshotUnderWrites(t *testing.T) {
	for name, c := range map[string]struct {
		fsType string
		config Config
	}{"reflinks": {"xfs", Config{}}, "copy": {"ext4", Config{}}, "reserved": {"xfs", Config{Reserve: true}}} {
		t.Run(name, func(t *testing.T) {
			m := &machine{t: t, Volumes: onDisk(t, c.fsType, "400M", c.config)}
			path := m.mount("data", "64MiB")
			defer m.unmount("data")
			m.must(store(path, "table", 20*mib))
			_, before, _ := space(m.folder)
			stop := count(t, path)
			made, err := m.snapshot("data", "copy")
			stop()
			if m.must(err); made.ID == m.id("data") || made.ID != m.id("copy") || made.Paused <= 0 {
				t.Errorf("got %+v for the volumes %+v", made, m.list())
			}
			if _, after, _ := space(m.folder); (before-after < 10*mib) != (name == "reflinks") {
				t.Errorf("the copy takes %d MiB", (before-after)/mib)
			}
			shell(t, m.folder, "e2fsck -fn copy")
			copied := m.mount("copy", "")
			defer m.unmount("copy")
			m.expectFile(copied, "table", 20*mib)
			shell(t, copied, `ahead=$(($(cat first) - $(cat second))); test $ahead = 0 -o $ahead = 1`)
		})
	}
}

// File systems from older versions of mkfs.ext4 have either no checksums, or checksums that depend on the UUID. Each volume
// in this test also has a deleted file that is still open.
func TestSnapshotOfOlderFileSystem(t *testing.T) {
	for _, features := range []string{"^metadata_csum_seed", "^metadata_csum_seed,^metadata_csum,uninit_bg", "metadata_csum"} {
		m := newMachine(t, Config{})
		shell(t, m.disk, "mkdir -p volumes root/data; truncate -s 16M volumes/data; mkfs.ext4 -q -O "+features+" -d root volumes/data")
		m.must(store(m.mount("data", ""), "table", mib))
		deleted, err := os.Create(m.mount("data", "") + "/deleted")
		m.must(errors.Join(err, os.Remove(deleted.Name())))
		made, err := m.snapshot("data", "copy")
		m.must(deleted.Close())
		m.unmount("data")
		if m.must(err); made.ID == m.id("data") || !bytes.Equal(m.export("data"), m.export("copy")) {
			t.Errorf("%s: the copy %+v has the same ID, or other files", features, made)
		}
		shell(t, m.folder, "e2fsck -fn copy")
	}
}

func TestRefusedSnapshots(t *testing.T) {
	m := newMachine(t, Config{Size: new(sdk.Bytes(0)), MaxSizePerUser: 170 * mib})
	m.must(store(m.mount("folder", ""), "table", mib))
	_, err := m.snapshot("folder", "copy")
	m.expectRefusal(err, sdk.FailedPrecondition, "can't be frozen")
	m.unmount("folder")
	made, err := m.snapshot("folder", "copy")
	if m.must(err); made.ID == m.id("folder") || !bytes.Equal(m.export("folder"), m.export("copy")) {
		t.Errorf("the copy %+v has the same ID, or other files", made)
	}

	m.must(store(m.mount("data", "80MiB"), "table", 50*mib))
	defer m.unmount("data")
	_, err = m.snapshot("data", "copy")
	m.expectRefusal(err, sdk.FailedPrecondition, "exists already")
	m.must(store(m.disk, "filler", 100*mib))
	_, err = m.snapshot("data", "second")
	m.expectRefusal(err, sdk.FailedPrecondition, "disk is too full")
	m.must(os.Remove(m.disk + "/filler"))
	_, err = m.snapshot("data", "second")
	m.must(err)
	_, err = m.snapshot("second", "third")
	m.expectRefusal(err, sdk.FailedPrecondition, "max_size_per_user")
	m.expectOnly("copy data folder second")
}

// If the guard process was killed along with the plugin, the next plugin process thaws the volume.
func TestRecoverThaws(t *testing.T) {
	m := newMachine(t, Config{})
	path := m.mount("data", "16MiB")
	defer m.unmount("data")
	draft := m.newDraft()
	m.must(errors.Join(os.WriteFile(draft, nil, 0o600), unix.Setxattr(draft, copyOf, []byte("data"), 0)))
	shell(t, "/", "fsfreeze --freeze "+filepath.Dir(path))
	_, err := m.Recover(t.Context(), volume.RecoverRequest{})
	if exec.Command("fsfreeze", "--unfreeze", filepath.Dir(path)).Run() == nil {
		t.Error("the volume was still frozen")
	}
	m.must(err)
	m.expectOnly("data")
}

func TestMove(t *testing.T) {
	bothKinds(t, func(m *machine) {
		shell(t, m.mount("data", ""), "mkdir d; echo rows >d/table; ln d/table link; truncate -s 100M holes; chown 70:71 .; chmod 750 .")
		m.unmount("data")
		files, sink := io.Pipe()
		sent := sha256.New()
		go func() {
			_ = sink.CloseWithError(m.ExportVolume(t.Context(), volume.ExportVolumeRequest{Volume: "data", Idle: true}, io.MultiWriter(sent, sink)))
		}()
		first := make([]byte, 1)
		_, err := io.ReadFull(files, first)
		m.must(err)
		_, err = m.tryMount("data", "")
		m.expectRefusal(err, sdk.FailedPrecondition, "being exported")
		m.expectRefusal(m.DeleteVolume(t.Context(), volume.DeleteVolumeRequest{Volume: "data"}), sdk.FailedPrecondition, "being exported")
		made, err := m.ImportVolume(t.Context(), volume.Target{Volume: "moved"}, io.MultiReader(bytes.NewReader(first), files))
		if m.must(err); made.Sha256 != fmt.Sprintf("%x", sent.Sum(nil)) || made.ID != m.id("moved") {
			m.t.Errorf("got %+v, want the hash %x", made, sent.Sum(nil))
		}
		m.mount("data", "")
		defer m.unmount("data")
		err = m.ExportVolume(t.Context(), volume.ExportVolumeRequest{Volume: "data", Idle: true}, io.Discard)
		m.expectRefusal(err, sdk.FailedPrecondition, "in use")
	})
}

func TestRefusedImports(t *testing.T) {
	m := newMachine(t, Config{MaxSizePerUser: 150 * mib})
	files := shell(t, t.TempDir(), "yes | head -c 60M >table; tar -c .")
	try := func(name, principal string, size uint64, archive []byte) error {
		_, err := m.ImportVolume(t.Context(), volume.Target{Volume: name, SizeBytes: size, Principal: principal}, bytes.NewReader(archive))
		return err
	}
	m.must(try("data", "web", 100*mib, files))
	image, err := os.ReadFile(filepath.Join(m.folder, "data"))
	m.must(err)
	m.expectRefusal(try("data", "shop", 100*mib, files), sdk.FailedPrecondition, "exists already")
	m.expectRefusal(try("new", "web", 100*mib, files), sdk.FailedPrecondition, "max_size_per_user")
	m.expectRefusal(try("new", "shop", 16*mib, files), sdk.FailedPrecondition, "don't fit into a volume of 16 MiB")
	m.expectRefusal(try("new", "shop", 100*mib, files[:mib]), sdk.FailedPrecondition, "truncated")
	m.expectRefusal(try("new", "shop", 100*mib, image), sdk.FailedPrecondition, "isn't a tar archive")
	m.must(store(m.disk, "filler", 100*mib))
	m.expectRefusal(try("new", "shop", 100*mib, files), sdk.FailedPrecondition, "disk is too full")
	m.expectOnly("data")
}

// BenchmarkPause measures how long a snapshot blocks the writer of a volume with 1 GiB of data.
func BenchmarkPause(b *testing.B) {
	for _, fsType := range []string{"xfs", "ext4"} {
		b.Run(fsType, func(b *testing.B) {
			v := onDisk(b, fsType, "4G", Config{Size: new(sdk.Bytes(2 << 30))})
			data, err := v.Mount(b.Context(), volume.MountRequest{Volume: "data"})
			if err != nil {
				b.Fatal(err)
			}
			defer v.Unmount(b.Context(), volume.UnmountRequest{Volume: "data"}) //nolint:errcheck // the whole disk is removed anyway
			shell(b, data.Path, "head -c 1G /dev/urandom >table; sync table")
			var frozen, blocked time.Duration
			for b.Loop() {
				stop := count(b, data.Path)
				made, err := v.SnapshotVolume(b.Context(), volume.SnapshotVolumeRequest{Volume: "data", To: "copy"})
				frozen, blocked = frozen+made.Paused, blocked+stop()
				if err := errors.Join(err, v.DeleteVolume(b.Context(), volume.DeleteVolumeRequest{Volume: "copy"})); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(frozen.Seconds()/float64(b.N), "s-frozen/op")
			b.ReportMetric(blocked.Seconds()/float64(b.N), "s-blocked/op")
		})
	}
}
