//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func volumeAt(t *testing.T, path string) resource.Resources {
	t.Helper()
	volume, err := resource.New(resource.Resource{
		Name: "disk", Scalar: 1000, Reservations: []resource.Reservation{{Type: resource.Static, Role: "db"}},
		Disk: &resource.Disk{Persistence: &resource.Persistence{ID: "v"}, Volume: &resource.Volume{ContainerPath: path}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return volume
}

// An executor can't keep the CPUs and memory of its ended tasks by blocking the path of a persistent volume.
func TestBlockedVolumeDoesNotStopAnUpdate(t *testing.T) {
	t.Parallel()
	a := newRecorder("a", &journal{})
	r := newRig(t, func(c *launcher.Config) {
		c.Isolators, c.Persistent = []containerizer.IsolatorInstance{{Name: "a", Isolator: a}}, &persistent.Store{WorkDir: t.TempDir()}
	})
	volume := volumeAt(t, "a/data")
	spec := r.shell("e", "mv a b && touch a && echo blocked; exec sleep 1000")
	spec.Resources = volume
	r.launch(spec)
	until(t, "the path is blocked", func() bool { return r.read("e", "stdout") != "" })
	err := r.c.Update(t.Context(), "e", volume, map[string]resource.Limit{"mem": resource.Infinite()}, nil)
	if err == nil || !a.update["mem"].IsInfinite() {
		t.Errorf("the error is %v, and the isolator got the limits %v", err, a.update)
	}
}

// Nor can it keep them by making another isolator fail, as some do on a full disk.
func TestFailedIsolatorDoesNotStopAnUpdate(t *testing.T) {
	t.Parallel()
	r, a, b, _ := withIsolators(t)
	r.launch(r.shell("e", "exec sleep 1000"))
	full := sdk.Errorf(sdk.FailedPrecondition, "no space left on device")
	a.failing("Update", full, full)
	limits := map[string]resource.Limit{"mem": resource.Infinite()}
	if err := r.c.Update(t.Context(), "e", resource.Resources{}, limits, nil); !errors.Is(err, full) || !b.update["mem"].IsInfinite() {
		t.Errorf("the error is %v, and the second isolator got the limits %v", err, b.update)
	}
	b.failing("Update", sdk.Errorf(sdk.ResourceExhausted, "it uses too much memory"))
	if err := r.c.Update(t.Context(), "e", resource.Resources{}, limits, nil); sdk.CodeOf(err) != sdk.ResourceExhausted {
		t.Errorf("the agent doesn't learn that the container is too large: %v", err)
	}
}

// An executor can't collect mounts by moving its volume away again and again. A volume that stays in place can be remounted any number of times.
func TestMovedVolumesDoNotPileUp(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *launcher.Config) { c.Persistent = &persistent.Store{WorkDir: t.TempDir()} })
	volume := volumeAt(t, "a/data")
	spec := r.shell("e", "exec sleep 1000")
	r.launch(spec)
	const rounds = 70
	for range rounds {
		if err := r.c.Update(t.Context(), "e", volume, nil, nil); err != nil {
			t.Fatal(err)
		}
		// A process that is being started has a copy of the mount's descriptor, which makes it busy for a moment. The agent tries again, too.
		until(t, "the volume is unmounted", func() bool { return r.c.Update(t.Context(), "e", resource.Resources{}, nil, nil) == nil })
	}
	for i := range rounds {
		if err := r.c.Update(t.Context(), "e", volume, nil, nil); err != nil {
			if !strings.Contains(err.Error(), "moved too many volumes") {
				t.Error(err)
			}
			return
		}
		if err := os.Rename(filepath.Join(spec.Sandbox, "a"), filepath.Join(spec.Sandbox, strconv.Itoa(i))); err != nil {
			t.Fatal(err)
		}
	}
	t.Errorf("the executor has %d mounts of one volume", rounds)
}
