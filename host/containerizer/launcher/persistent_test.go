//go:build unix

package launcher

import (
	"cmp"
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/host/persistent"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// forgetful is a store that keeps nothing.
type forgetful struct{}

func (forgetful) Put(string, []byte) error { return nil }
func (forgetful) Delete(string) error      { return nil }

// A destroyed executor keeps running while it waits to be killed. By then, a disk that it was about to get may have another owner.
func TestDestroyedContainerGetsNoVolumes(t *testing.T) {
	t.Parallel()
	r, err := resource.Parse(`[{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"db",
		"disk":{"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	sandbox := t.TempDir()
	l := &Launcher{ctx: t.Context(), config: Config{Persistent: &persistent.Store{WorkDir: t.TempDir()}, Store: forgetful{}}}
	c := l.newContainer("c", record{Heritage: heritage{Sandbox: sandbox}})
	c.cancel(errDestroyed)
	err = l.updatePersistent(t.Context(), c, r, nil)
	if found, _ := os.ReadDir(sandbox); len(found) > 0 || err != nil {
		t.Errorf("the sandbox has %v; error: %v", found, err)
	}
}

// limiter is an isolator that is asked to limit one volume.
type limiter struct {
	containerizer.Isolator

	limit  func(*container) error
	c      *container
	folder string
}

func (l *limiter) Update(_ context.Context, r isolator.UpdateRequest) error {
	l.folder = r.Volumes[0].HostPath
	return l.limit(l.c)
}

// A running executor gets a volume only after the isolators have limited it, and only if it wasn't destroyed in the meantime.
func TestVolumeIsLimitedBeforeExecutorGetsIt(t *testing.T) {
	t.Parallel()
	r, err := resource.Parse(`[{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"db","shared":{},
		"disk":{"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	for name, limit := range map[string]func(*container) error{
		"limited":   func(*container) error { return nil },
		"refused":   func(*container) error { return sdk.Errorf(sdk.FailedPrecondition, "no quota") },
		"destroyed": func(c *container) error { c.cancel(errDestroyed); return nil },
	} {
		plugin := &limiter{limit: limit}
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "disk", Isolator: plugin})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}, config: Config{
			Persistent: &persistent.Store{WorkDir: t.TempDir()}, Store: forgetful{}, VolumeGID: uint32(cmp.Or(os.Getgid(), 4242)), //nolint:gosec // an ID
		}}
		plugin.c = l.newContainer("c", record{Heritage: heritage{Sandbox: t.TempDir()}})
		close(plugin.c.launched)
		l.containers = map[string]*container{"c": plugin.c}
		updated := l.Update(t.Context(), "c", r, nil, nil)
		info, err := os.Stat(plugin.folder)
		if err != nil {
			t.Fatal(updated, err)
		}
		if writable := info.Mode()&0o020 != 0; writable != (name == "limited") {
			t.Errorf("%s: the volume has the mode %s; error: %v", name, info.Mode(), updated)
		}
	}
}

// counter is an isolator that counts its updates.
type counter struct {
	containerizer.Isolator

	updates int
}

func (c *counter) Update(ctx context.Context, _ isolator.UpdateRequest) error {
	c.updates++
	return ctx.Err()
}

// A volume that is never ready delays neither an urgent change of limits nor the clean-up.
func TestUpdateStopsWaitingForVolume(t *testing.T) {
	t.Parallel()
	r, err := resource.Parse(`[{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"db","provider_id":{"value":"p"},
		"disk":{"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		plugin := &counter{}
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "cgroups", Isolator: plugin})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}, config: Config{Persistent: &persistent.Store{
			Publish: func(ctx context.Context, _ resource.Resource) error { <-ctx.Done(); return context.Cause(ctx) },
		}}}
		c := l.newContainer("c", record{})
		close(c.launched)
		l.containers = map[string]*container{"c": c}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		hurry := make(chan struct{})
		time.AfterFunc(time.Second, func() { close(hurry) })
		if err := l.Update(ctx, "c", r, nil, hurry); !errors.Is(err, containerizer.ErrHurried) || plugin.updates != 1 {
			t.Errorf("in a hurry, the isolator gets %d updates; error: %v", plugin.updates, err)
		}
		time.AfterFunc(time.Second, func() { close(c.gone) })
		if err := l.Update(ctx, "c", r, nil, nil); !errors.Is(err, errDestroyed) {
			t.Errorf("the container has ended; error: %v", err)
		}
	})
}
