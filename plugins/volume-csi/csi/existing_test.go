//go:build linux

package csi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
	"github.com/mezzo-cluster/mezzo/test/csidriver"
)

const ours, theirs = "5c1f0c3e9a7b4d21b0e6f4a8c2d97e13", "0000000000000000000000000000000f"

func expectOffered(t *testing.T, v *Volumes, provider, want string) {
	t.Helper()
	found, err := v.ListStorage(t.Context(), volume.ListStorageRequest{Driver: csidriver.Name, Provider: provider})
	var ids []string
	for _, d := range found.Disks {
		ids = append(ids, d.ID)
	}
	if got := strings.Join(ids, " "); err != nil || got != want {
		t.Errorf("provider %q offers %q, %v; want %q", provider, got, err, want)
	}
}

func expectRefused(t *testing.T, v *Volumes, r volume.MountRequest) {
	t.Helper()
	if _, err := v.Mount(t.Context(), r); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "resource provider's disk") {
		t.Errorf("a task that names %s gets %v", r.Name, err)
	}
	if err := v.Unmount(t.Context(), undo); err != nil {
		t.Error(err)
	}
}

func TestOnlyAssignedVolumesAreOffered(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	expectOffered(t, newVolumes(t, t.TempDir(), s), ours, "")
	s.ExistingVolumes = map[string]string{"disks/one": ours, "missing": theirs}
	v := newVolumes(t, t.TempDir(), s)
	expectOffered(t, v, ours, "disks/one")
	expectOffered(t, v, theirs, "")
	expectOffered(t, v, "", "")
}

func TestTasksAndProvidersDontShareVolumes(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	dir := t.TempDir()
	if _, err := newVolumes(t, dir, s).Mount(t.Context(), ask); err != nil {
		t.Fatal(err)
	}
	s.ExistingVolumes = map[string]string{"disks/one": ours}
	v := newVolumes(t, dir, s)
	expectOffered(t, v, ours, "")
	expectRefused(t, v, ask) // this also ends the first task's mount
	expectOffered(t, v, ours, "disks/one")
}

func TestCreatedDiskStaysWithItsProvider(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	s.Profiles, s.ExistingVolumes = map[string]Profile{"fast": {}}, map[string]string{"listed": ours}
	dir := t.TempDir()
	ids := []string{"listed", "unlisted"}
	for _, id := range ids {
		if _, err := newVolumes(t, dir, s).CreateDisk(t.Context(), volume.CreateDiskRequest{Driver: csidriver.Name, Name: id, Profile: "fast"}); err != nil {
			t.Fatal(err)
		}
	}
	v, task := newVolumes(t, dir, s), ask
	expectOffered(t, v, ours, "")
	task.Name = "unlisted"
	expectRefused(t, v, task)
	for _, id := range ids {
		if err := v.DeleteDisk(t.Context(), volume.DeleteDiskRequest{Driver: csidriver.Name, ID: id}); err != nil {
			t.Error(err)
		}
	}
	if left, err := os.ReadDir(filepath.Join(v.created.Dir, csidriver.Name)); err != nil || len(left) > 0 {
		t.Errorf("left over: %v, %v", left, err)
	}
}

func TestInvalidSettingsForExistingVolumes(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]Settings{
		`existing_volumes = { "VOLUME_ID" = "PROVIDER_ID" }`: {OfferExisting: true},
		`"lvm" is not the ID of a resource provider`:         {ExistingVolumes: map[string]string{"one": "lvm"}},
		`"" is not the ID of a resource provider`:            {ExistingVolumes: map[string]string{"one": ""}},
	} {
		s.Endpoint, s.AccessMode = "unix:///run/csi", "SINGLE_NODE_WRITER"
		if _, err := New(t.Context(), sdk.Host{}, Config{Drivers: map[string]Settings{"x": s}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
