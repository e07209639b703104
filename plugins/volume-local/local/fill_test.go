//go:build linux

package local

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

func (m *machine) digest(name string) string {
	m.t.Helper()
	digest, err := m.DigestVolume(m.t.Context(), volume.DigestVolumeRequest{Volume: name})
	m.must(err)
	return digest
}

func (m *machine) imageSize(name string) int64 {
	m.t.Helper()
	info, err := os.Stat(filepath.Join(m.folder, name))
	m.must(err)
	return info.Size()
}

// fillUp writes files of the given size into a folder, and then ever smaller ones, until not a byte fits.
func fillUp(folder string, size int) {
	for n := 0; size > 0; n++ {
		if os.WriteFile(fmt.Sprint(folder, "/", n), bytes.Repeat([]byte("x"), size), 0o600) != nil {
			flush(folder)
			size /= 4
		}
	}
}

func flush(folder string) {
	if top, err := os.Open(folder); err == nil {
		_, _ = syncAll(top), top.Close()
	}
}

func TestFullVolumesAreCopied(t *testing.T) {
	for name, c := range map[string]struct {
		madeWith  string // the volume has 24 MiB when it's filled
		fileSize  int
		keepsSize bool
	}{
		"large files":   {"24MiB", 5 * mib, true},
		"small files":   {"24MiB", 5000, true},
		"no inode left": {"24MiB", 1, true},
		"grown":         {"8MiB", 5 * mib, false}, // a new volume of that size has a larger journal
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, Config{})
			m.mount("data", c.madeWith)
			m.unmount("data")
			fillUp(m.mount("data", "24MiB"), c.fileSize)
			defer m.unmount("data")
			want := m.digest("data")
			_, err := m.SnapshotVolume(t.Context(), volume.SnapshotVolumeRequest{Volume: "data", To: "snapshot"})
			m.must(err)
			var files bytes.Buffer
			m.must(m.ExportVolume(t.Context(), volume.ExportVolumeRequest{Volume: "snapshot"}, &files))
			m.must(m.DeleteVolume(t.Context(), volume.DeleteVolumeRequest{Volume: "snapshot"}))
			for name, size := range map[string]uint64{"same": 24 * mib, "larger": 40 * mib} {
				_, err = m.ImportVolume(t.Context(), volume.Target{Volume: name, SizeBytes: size}, bytes.NewReader(files.Bytes()))
				m.must(err)
			}
			id, err := m.RepackVolume(t.Context(), volume.RepackVolumeRequest{Target: volume.Target{Volume: "larger", SizeBytes: 24 * mib}})
			if m.must(err); id != m.id("larger") {
				t.Errorf("got the ID %q, want %q", id, m.id("larger"))
			}
			for _, name := range []string{"same", "larger"} {
				if size := m.imageSize(name); m.digest(name) != want || c.keepsSize && size != 24*mib || size > 32*mib {
					t.Errorf("the copy %q has %d MiB and\n%s, want\n%s", name, size>>20, m.digest(name), want)
				}
			}
			m.expectOnly("data larger same")
		})
	}
}

func TestRefusedRepackKeepsTheVolume(t *testing.T) {
	m := newMachine(t, Config{})
	shell(t, m.mount("data", "32MiB"), "yes | head -c 12M >table")
	want, request := m.digest("data"), volume.RepackVolumeRequest{Target: volume.Target{Volume: "data", SizeBytes: 8 * mib}}
	_, err := m.RepackVolume(t.Context(), request)
	m.expectRefusal(err, sdk.FailedPrecondition, "in use")
	m.unmount("data")
	_, err = m.RepackVolume(t.Context(), request)
	m.expectRefusal(err, sdk.FailedPrecondition, "don't fit into a volume of 8 MiB")
	if m.expectOnly("data"); m.digest("data") != want {
		t.Error("the volume has changed")
	}
}

func TestImportStaysWithinTheShare(t *testing.T) {
	m := newMachine(t, Config{TeamShare: 0.1})
	files := shell(t, t.TempDir(), "yes | head -c 60M >table; tar -c .")
	_, err := m.ImportVolume(t.Context(), volume.Target{Volume: "data", Principal: "web"}, bytes.NewReader(files))
	m.expectRefusal(err, sdk.FailedPrecondition, "more than the team's team_share")
	m.expectOnly("")
}
