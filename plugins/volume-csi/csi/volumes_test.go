//go:build linux

package csi

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
	"github.com/mezzo-cluster/mezzo/test/csidriver"
)

// serve starts a driver that has the volume disks/one, and returns its settings.
func serve(t *testing.T) (*csidriver.Driver, Settings) {
	t.Helper()
	dir, err := os.MkdirTemp("", "csi") // a short path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	d := csidriver.New("disks/one")
	stop, err := d.Serve(filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return d, Settings{Endpoint: "unix://" + filepath.Join(dir, "s"), AccessMode: "SINGLE_NODE_WRITER"}
}

func newVolumes(t *testing.T, dir string, s Settings) *Volumes {
	t.Helper()
	v, err := New(t.Context(), sdk.Host{DataDir: dir, Logger: slog.New(slog.DiscardHandler)}, Config{Drivers: map[string]Settings{csidriver.Name: s}})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

var (
	ask  = volume.MountRequest{Instance: "agent", Volume: "key", Driver: csidriver.Name, Name: "disks/one"}
	undo = volume.UnmountRequest{Instance: "agent", Volume: "key"}
)

// The driver gets each call once, however often and by however many processes the volume is mounted.
func TestOneCallEach(t *testing.T) {
	t.Parallel()
	d, s := serve(t)
	dir := t.TempDir()
	first, err := newVolumes(t, dir, s).Mount(t.Context(), ask)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := newVolumes(t, dir, s).Mount(t.Context(), ask); err != nil || again != first {
		t.Errorf("a second Mount returns %v, %v", again, err)
	}
	for range 2 {
		if err := newVolumes(t, dir, s).Unmount(t.Context(), undo); err != nil {
			t.Error(err)
		}
	}
	if got := fmt.Sprint(d.Calls()); got != "[NodeStageVolume NodePublishVolume NodeUnpublishVolume NodeUnstageVolume]" {
		t.Errorf("the driver gets %s", got)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "*", "agent", "*")); err != nil || left != nil {
		t.Errorf("left over: %v, %v", left, err)
	}
}

// Secrets come from the operator or the task. A volume whose mount failed halfway is cleaned up.
func TestSecrets(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	s.VolumeContext = map[string]string{"needs": "password"}
	dir := t.TempDir()
	v := newVolumes(t, dir, s)
	if _, err := v.Mount(t.Context(), ask); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), `stage the volume: the secret "password" is missing`) {
		t.Errorf("without the secret: %v", err)
	}
	if unused, err := v.Recover(t.Context(), volume.RecoverRequest{Instance: "agent"}); err != nil || !reflect.DeepEqual(unused, []string{"key"}) {
		t.Errorf("Recover: %v, %v", unused, err)
	}
	own := ask
	own.StageSecrets = map[string]string{"password": "hidden"}
	if _, err := v.Mount(t.Context(), own); err != nil {
		t.Error(err)
	}
	if _, err := newVolumes(t, dir, s).Mount(t.Context(), own); err != nil {
		t.Errorf("another task with the same secrets: %v", err)
	}
	other := ask
	other.StageSecrets = map[string]string{"password": "guessed"}
	for _, r := range []volume.MountRequest{ask, other} {
		if _, err := v.Mount(t.Context(), r); sdk.CodeOf(err) != sdk.FailedPrecondition || !strings.Contains(err.Error(), "in use with other secrets") {
			t.Errorf("a task with the secrets %v gets %v", r.StageSecrets, err)
		}
	}
	if err := v.Unmount(t.Context(), undo); err != nil {
		t.Error(err)
	}
	s.StageSecrets = map[string]string{"password": "x"}
	v = newVolumes(t, dir, s)
	if _, err := v.Mount(t.Context(), own); sdk.CodeOf(err) != sdk.InvalidArgument {
		t.Errorf("a task that replaces the operator's secret gets %v", err)
	}
	without := ask
	without.Options = map[string]string{"needs": ""}
	if _, err := v.Mount(t.Context(), without); sdk.CodeOf(err) != sdk.InvalidArgument {
		t.Errorf("a task that changes the operator's settings gets %v", err)
	}
	if _, err := v.Mount(t.Context(), ask); err != nil {
		t.Error(err)
	}
	if err := v.Unmount(t.Context(), undo); err != nil {
		t.Error(err)
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	v := newVolumes(t, t.TempDir(), s)
	missing, mode, stranger := ask, ask, ask
	missing.Volume, missing.Name = "missing", "disks/two"
	mode.Capability.AccessMode = "ANY"
	stranger.Driver = "other.example.com"
	v.drivers["wrong.example.com"] = &driver{name: "wrong.example.com", endpoint: s.Endpoint, conn: v.drivers[csidriver.Name].conn, identity: v.drivers[csidriver.Name].identity}
	wrong := ask
	wrong.Driver = "wrong.example.com"
	wrong.Capability.AccessMode = "SINGLE_NODE_WRITER"
	for want, r := range map[string]volume.MountRequest{
		`there is no volume "disks/two"`: missing, `"ANY" is not one of CSI's access modes`: mode,
		`the configuration has no block for the CSI driver "other.example.com"`: stranger,
		`is called "tmpfs.csi.example.com", not "wrong.example.com"`:            wrong,
	} {
		if _, err := v.Mount(t.Context(), r); err == nil || !strings.Contains(err.Error(), want) || !sdk.CodeOf(err).Final() {
			t.Errorf("got %v (%v), want %q", err, sdk.CodeOf(err), want)
		}
	}
	for want, s := range map[string]Settings{
		"either endpoint or command": {AccessMode: "SINGLE_NODE_WRITER"}, "doesn't begin with unix:///": {Endpoint: "run/csi", AccessMode: "SINGLE_NODE_WRITER"},
		"access modes": {Endpoint: "unix:///run/csi", AccessMode: "ALL"},
	} {
		if _, err := New(t.Context(), sdk.Host{}, Config{Drivers: map[string]Settings{"x": s}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Some drivers ignore a volume's ID, and find its data only by its context.
func TestNameInContext(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	s.VolumeContext = map[string]string{"subdir": "teams/{name}"}
	v := newVolumes(t, t.TempDir(), s)
	if got, err := v.drivers[csidriver.Name].context("web-logs", nil); err != nil || got["subdir"] != "teams/web-logs" {
		t.Errorf("the driver gets %v, %v", got, err)
	}
	if _, err := v.drivers[csidriver.Name].context("web,subdir=payroll", nil); sdk.CodeOf(err) != sdk.InvalidArgument {
		t.Errorf("an ID with a comma: %v", err)
	}
	if _, err := v.Mount(t.Context(), ask); sdk.CodeOf(err) != sdk.InvalidArgument {
		t.Errorf("an ID with a slash: %v", err)
	}
	if err := v.Unmount(t.Context(), undo); err != nil {
		t.Error(err)
	}
}

// A driver can be used as soon as it's back, however long it was away.
func TestDriverReturns(t *testing.T) {
	t.Parallel()
	_, s := serve(t)
	socket := strings.TrimPrefix(s.Endpoint, "unix://")
	s.Endpoint += "-later"
	synctest.Test(t, func(t *testing.T) {
		d := newVolumes(t, t.TempDir(), s).drivers[csidriver.Name]
		defer d.conn.Close()
		for range 60 {
			if _, err := d.greet(t.Context()); sdk.CodeOf(err) != sdk.Unavailable {
				t.Fatalf("while the driver is away: %v", err)
			}
		}
		if err := os.Symlink(socket, socket+"-later"); err != nil {
			t.Fatal(err)
		}
		back := time.Now() // fake time
		if _, err := d.greet(t.Context()); err != nil || time.Since(back) > longestRetry {
			t.Errorf("the plugin waits for %s; error: %v", time.Since(back), err)
		}
	})
}
