//go:build linux

package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// newSharedMachine returns a machine with a 200 MiB disk and a team_share. Nothing calls Volumes.ration in the background.
func newSharedMachine(t *testing.T, share float64) *machine {
	t.Helper()
	m := newMachine(t, Config{})
	m.config.TeamShare = share
	return m
}

func (m *machine) mountFor(team string, uid uint32, name, size string) (string, error) {
	r := volume.MountRequest{Instance: "i", Volume: name, Principal: team, UID: uid, Options: map[string]string{"size": size}}
	got, err := m.Mount(m.t.Context(), r)
	return got.Path, err
}

func (m *machine) mountForWeb(name, size string) string {
	m.t.Helper()
	path, err := m.mountFor("web", nobody, name, size)
	m.must(err)
	return path
}

// fillUp writes to a volume until it's full, and returns how many MiB fit.
func (m *machine) fillUp(folder string) (n int) {
	m.t.Helper()
	for ; ; n++ {
		if err := store(folder, fmt.Sprint("part", n), mib); err != nil {
			if !errors.Is(err, unix.ENOSPC) {
				m.t.Fatal(err)
			}
			return n
		}
	}
}

func TestTeamShareLimitsAllVolumesOfATeam(t *testing.T) {
	m := newSharedMachine(t, 0.5)
	first, err := m.mountFor("web", 1, "first", "150MiB")
	m.must(err)
	second, err := m.mountFor("web", 2, "second", "150MiB")
	m.must(err)
	if n := m.fillUp(first) + m.fillUp(second); n < 80 || n > 100 {
		t.Errorf("the team has written %d MiB, but its share is 100 MiB", n)
	}
	m.expectFile(first, "part0", mib)

	if _, err := m.mountFor("web", 3, "third", "150MiB"); err == nil || !strings.Contains(err.Error(), "team_share of the disk is 100 MiB") {
		t.Errorf("a new volume: got %v", err)
	}
	_, err = m.SnapshotVolume(t.Context(), volume.SnapshotVolumeRequest{Volume: "first", To: "copy"})
	if err == nil || !strings.Contains(err.Error(), "team_share") {
		t.Errorf("a snapshot: got %v", err)
	}
	other, err := m.mountFor("lab", 1, "other", "150MiB")
	m.must(err)
	m.must(store(other, "file", 30*mib))

	m.must(m.Unmount(t.Context(), volume.UnmountRequest{Instance: "i", Volume: "second"}))
	m.must(m.DeleteVolume(t.Context(), volume.DeleteVolumeRequest{Volume: "second"}))
	m.must(m.ration())
	m.must(store(first, "more", 20*mib))
}

func TestEmptyVolumesTakeLittleOfTheShare(t *testing.T) {
	m := newSharedMachine(t, 0.8)
	for n := range 15 {
		m.mountForWeb(fmt.Sprint("empty", n), "20MiB")
	}
	m.must(store(m.mountForWeb("last", "20MiB"), "file", 5*mib))
}

// The disk is mostly full of something else, so the share alone wouldn't stop the volume.
func TestVolumesStopBeforeTheDiskIsFull(t *testing.T) {
	m := newSharedMachine(t, 0.8)
	m.must(os.WriteFile(filepath.Join(m.disk, "system"), make([]byte, 150*mib), 0o600))
	written := m.fillUp(m.mountForWeb("data", "100MiB"))
	if _, free, _ := space(m.disk); written < 35 || free < 2*mib {
		t.Errorf("the volume took %d MiB, and left %d bytes", written, free)
	}
}

func TestEmptyVolumesDoNotShrinkTheSharesOfOthers(t *testing.T) {
	m := newSharedMachine(t, 0.5)
	for n := range 12 {
		_, err := m.mountFor("lab", 1, fmt.Sprint("empty", n), "190MiB")
		m.must(err)
	}
	if n := m.fillUp(m.mountForWeb("data", "150MiB")); n < 75 {
		t.Errorf("the team could write only %d MiB of its 100", n)
	}
}
