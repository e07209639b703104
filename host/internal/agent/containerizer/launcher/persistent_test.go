//go:build unix

package launcher

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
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
	err = l.addPersistent(t.Context(), c, r, nil, nil)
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
	if len(r.Volumes) == 0 {
		return nil
	}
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

	updates atomic.Int32
}

func (c *counter) Update(ctx context.Context, _ isolator.UpdateRequest) error {
	c.updates.Add(1)
	return ctx.Err()
}

// A volume that never becomes ready doesn't delay new limits or the container's clean-up.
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
			Publish: func(context.Context, resource.Resource) error { <-t.Context().Done(); return t.Context().Err() }, // it can't be interrupted
		}}}
		c := l.newContainer("c", record{})
		close(c.launched)
		l.containers = map[string]*container{"c": c}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		hurry := make(chan struct{})
		time.AfterFunc(time.Second, func() {
			if plugin.updates.Load() == 0 {
				t.Error("the limits wait for the volume")
			}
			close(hurry)
		})
		if err := l.Update(ctx, "c", r, nil, hurry); !errors.Is(err, containerizer.ErrHurried) || plugin.updates.Load() != 1 {
			t.Errorf("in a hurry, the isolator gets %d updates; error: %v", plugin.updates.Load(), err)
		}
		time.AfterFunc(time.Second, func() { close(c.gone) })
		if err := l.Update(ctx, "c", r, nil, nil); !errors.Is(err, errDestroyed) {
			t.Errorf("the container has ended; error: %v", err)
		}
	})
}

// withLinkedVolume returns a launcher with the running container "c", which has the volume "v" as a link in its sandbox.
func withLinkedVolume(t *testing.T) (*Launcher, *counter, resource.Resources) {
	t.Helper()
	r, err := resource.Parse(`[{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"db",
		"disk":{"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	plugin := &counter{}
	state := newIsolatorState(containerizer.IsolatorInstance{Name: "cgroups", Isolator: plugin})
	close(state.ready)
	l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}, config: Config{Store: forgetful{}, Persistent: &persistent.Store{
		WorkDir: t.TempDir(), Publish: func(context.Context, resource.Resource) error { return errors.New("the provider is away") },
	}}}
	c := l.newContainer("c", record{Heritage: heritage{Sandbox: t.TempDir()}})
	close(c.launched)
	l.containers = map[string]*container{"c": c}
	if err := l.Update(t.Context(), "c", r, nil, nil); err != nil {
		t.Fatal(err)
	}
	plugin.updates.Store(0)
	return l, plugin, r
}

// An executor can't keep the volume of an ended task by asking for one that isn't ready, even with the same ID and path.
func TestUnreadyVolumeDoesNotKeepAnother(t *testing.T) {
	t.Parallel()
	l, _, _ := withLinkedVolume(t)
	other, err := resource.Parse(`[{"name":"disk","type":"SCALAR","scalar":{"value":10},"role":"web","provider_id":{"value":"p"},
		"disk":{"persistence":{"id":"v"},"volume":{"mode":"RW","container_path":"v"}}}]`, "*")
	if err != nil {
		t.Fatal(err)
	}
	updated := l.Update(t.Context(), "c", other, nil, nil)
	if _, err := os.Lstat(filepath.Join(l.find("c").record.Heritage.Sandbox, "v")); updated == nil || err == nil {
		t.Errorf("the executor still has the volume; error: %v", updated)
	}
}

// An executor that keeps its sandbox locked still gets its new limits. If it keeps a volume that way, the agent learns of it.
func TestLockedSandboxDoesNotStopAnUpdate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, plugin, r := withLinkedVolume(t)
		locked := make(chan struct{})
		defer close(locked)
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		if l.inSandbox(ctx, l.find("c"), func() error { <-locked; return nil }) == nil {
			t.Fatal("work that hangs has succeeded")
		}
		hurry := make(chan struct{})
		time.AfterFunc(time.Second, func() { close(hurry) })
		if err := l.Update(t.Context(), "c", r, nil, hurry); !errors.Is(err, containerizer.ErrHurried) || plugin.updates.Load() != 1 {
			t.Errorf("with the volume, the isolator has got %d updates; error: %v", plugin.updates.Load(), err)
		}
		if err := l.Update(t.Context(), "c", resource.Resources{}, nil, nil); sdk.CodeOf(err) != sdk.ResourceExhausted || plugin.updates.Load() != 2 {
			t.Errorf("without the volume, the isolator has got %d updates; error: %v", plugin.updates.Load(), err)
		}
	})
}

// busy is an isolator whose Update never finishes.
type busy struct{ containerizer.Isolator }

func (busy) Update(ctx context.Context, _ isolator.UpdateRequest) error {
	<-ctx.Done()
	return ctx.Err()
}

// The clean-up waits for Update, so Update must end with the container. Otherwise, its ports would stay mapped after others get them.
func TestUpdateEndsWithContainer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "disk", Isolator: busy{}})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}}
		c := l.newContainer("c", record{})
		c.begin()
		close(c.launched)
		l.containers = map[string]*container{"c": c}
		go func() { _ = l.Update(t.Context(), "c", resource.Resources{}, nil, nil) }()
		synctest.Wait()
		c.end()
		synctest.Wait()
		if !c.changing.TryLock() {
			t.Error("the clean-up of an ended container waits for an isolator's Update")
		}
	})
}

// An executor can delay the unmount of a volume that it has lost. Its nested containers can't mount the volume's path meanwhile.
func TestLostVolumeIsNotPassedOn(t *testing.T) {
	t.Parallel()
	l, _, r := withLinkedVolume(t)
	executor, child := l.find("c"), l.newContainer("child", record{})
	executor.addChild(child)
	executor.record.Launcher = "oci" // so Update can't unmount the volume
	plan := &merged{inVolumes: []sharedPath{{In: executor.record.Persistent[0].Source}}}
	for _, has := range []resource.Resources{r, {}, r} {
		updated := l.Update(t.Context(), "c", has, nil, nil)
		if err := child.checkHeld(plan); (err != nil) != has.IsEmpty() {
			t.Errorf("with the resources %q, got %v; the update returned %v", has, err, updated)
		}
	}
	executor.record.Persistent[0].ReadOnly = true
	if child.checkHeld(plan) == nil {
		t.Error("the child can write to a volume that the executor can only read")
	}
}

// A tenant can delay an Update until the task with the volume has ended, and another tenant has created the next volume with that ID.
func TestHurriedUpdateAddsNoVolume(t *testing.T) {
	t.Parallel()
	l, _, r := withLinkedVolume(t)
	hurry := make(chan struct{})
	close(hurry)
	if err := l.Update(t.Context(), "c", resource.Resources{}, nil, nil); err != nil {
		t.Fatal(err)
	}
	for range 2000 { // a race would be rare
		if err := l.Update(t.Context(), "c", r, nil, hurry); !errors.Is(err, containerizer.ErrHurried) || len(l.find("c").recorded().Persistent) > 0 {
			t.Fatalf("the container has %v; error: %v", l.find("c").recorded().Persistent, err)
		}
	}
}
