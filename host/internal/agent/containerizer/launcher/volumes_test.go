//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

// fakeVolumes is a driver that fails now and then, and notes calls that overlap.
type fakeVolumes struct {
	mu      sync.Mutex
	mounted map[string]bool
	busy    map[string]bool
	wrong   []string
	fails   bool
}

func (f *fakeVolumes) call(name string, mounted bool) error {
	f.mu.Lock()
	if f.busy[name] {
		f.wrong = append(f.wrong, "two calls at once about "+name)
	}
	f.busy[name] = true
	failed := f.fails && rand.IntN(2) == 0
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.busy[name] = false
		if !failed || mounted { // a mount that fails may leave something mounted
			f.mounted[name] = mounted
		}
	}()
	if failed {
		return sdk.Errorf(sdk.FailedPrecondition, "not now")
	}
	return nil
}

func (f *fakeVolumes) Recover(context.Context, string, []string) error { return nil }

func (f *fakeVolumes) Mount(_ context.Context, r volume.MountRequest) (string, error) {
	return "/volumes/" + r.Volume, f.call(r.Volume, true)
}

func (f *fakeVolumes) Unmount(_ context.Context, name string) error { return f.call(name, false) }

func (f *fakeVolumes) isMounted(name string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mounted[name]
}

func drivers(names ...string) func() []string { return func() []string { return names } }

func newFakeVolumes(fails bool) (*fakeVolumes, *volumes) {
	f := &fakeVolumes{mounted: map[string]bool{}, busy: map[string]bool{}, fails: fails}
	v := newVolumes([]containerizer.VolumePlugin{{Name: "fake", Drivers: drivers("fake"), Volumes: f}})
	close(v.plugins[0].ready)
	return f, v
}

// Whatever containers come and go, a volume is mounted while one uses it and unmounted afterwards, and the driver gets one
// call at a time about it.
func TestVolumesAreCounted(t *testing.T) {
	t.Parallel()
	for _, fails := range []bool{false, true} {
		f, v := newFakeVolumes(fails)
		ids := []volumeID{{"fake", "fake", "a"}, {"fake", "fake", "b"}, {"fake", "fake", "c"}}
		var all sync.WaitGroup
		for n := range 40 {
			all.Go(func() {
				container := fmt.Sprint("container", n)
				for range 20 {
					id := ids[rand.IntN(len(ids))]
					v.hold(container, "shop", []volumeID{id})
					if _, err := v.mount(t.Context(), id, containerizer.Volume{}, nil, ""); err == nil && !f.isMounted(id.Name) {
						t.Errorf("%s isn't mounted while %s uses it", id, container)
					}
					if err := v.release(t.Context(), container, id); err != nil && !fails {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		for _, id := range ids {
			for v.release(t.Context(), "the last", id) != nil { // as for a container that wasn't cleaned up
				continue
			}
		}
		if len(f.wrong) > 0 {
			t.Errorf("%d calls are wrong, such as: %s", len(f.wrong), f.wrong[0])
		}
		if len(v.all) > 0 {
			t.Errorf("%d volumes are still counted", len(v.all))
		}
		for name, mounted := range f.mounted {
			if mounted {
				t.Errorf("volume %s is still mounted", name)
			}
		}
	}
}

// A container that another agent has started counts, too.
func TestRecoveredContainersHoldVolumes(t *testing.T) {
	t.Parallel()
	f, v := newFakeVolumes(false)
	id := volumeID{"fake", "fake", "a"}
	f.mounted["a"] = true
	v.hold("old", "shop", []volumeID{id})
	v.hold("new", "shop", []volumeID{id})
	if err := v.release(t.Context(), "new", id); err != nil || !f.isMounted("a") {
		t.Errorf("release by one of two users: %v, mounted: %t", err, f.isMounted("a"))
	}
	if err := v.release(t.Context(), "old", id); err != nil || f.isMounted("a") {
		t.Errorf("release by the last user: %v, mounted: %t", err, f.isMounted("a"))
	}
}

// A driver that doesn't answer holds up only its own volume, and the error says so.
func TestBusyVolume(t *testing.T) {
	t.Parallel()
	_, v := newFakeVolumes(false)
	id := volumeID{"fake", "fake", "a"}
	v.hold("one", "shop", []volumeID{id})
	<-v.all[id].turn
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("too late"))
	if _, err := v.mount(ctx, id, containerizer.Volume{}, nil, ""); sdk.CodeOf(err) != sdk.Unavailable || !slices.Contains([]string{"it is busy with an earlier mount or unmount: too late"}, err.Error()) {
		t.Errorf("mount gives %v", err)
	}
}

// A driver's own plugin mounts its volumes, whatever the order. Other drivers go to the plugin that takes all.
func TestFindPlugin(t *testing.T) {
	t.Parallel()
	v := newVolumes([]containerizer.VolumePlugin{
		{Name: "any", Drivers: drivers("*")}, {Name: "nfs", Drivers: drivers("nfs")}, {Name: "csi", Drivers: drivers("a.example.com", "b.example.com")},
	})
	for driver, want := range map[string]string{"nfs": "nfs", "b.example.com": "csi", "rclone": "any"} {
		if id, err := v.find(driver, "data"); err != nil || id != (volumeID{want, driver, "data"}) {
			t.Errorf("driver %s: got %+v, %v; want plugin %s", driver, id, err, want)
		}
	}
	v.plugins = v.plugins[1:]
	if _, err := v.find("rclone", "data"); err == nil || !strings.Contains(err.Error(), "it has: nfs, a.example.com, b.example.com") {
		t.Errorf("an unknown driver gives %v", err)
	}
}

// Different volumes have different keys, and plugins can use all of them as file names.
func TestVolumeKeys(t *testing.T) {
	t.Parallel()
	seen := map[string]volumeID{}
	for _, id := range []volumeID{
		{"p", "p", "data"}, {"p", "p", "a/b"}, {"p", "p", "a%2Fb"}, {"p", "p", ".."}, {"p", "p", "x@d"}, {"p", "d", "x"}, {"p", "e", "x"},
		{"p", "d", "projects/one/disks/two"}, {"p", "p", strings.Repeat("x", 1000)}, {"p", "d", strings.Repeat("x", 1000)},
	} {
		key := id.key()
		if other, twice := seen[key]; twice {
			t.Errorf("%v and %v have the key %q", id, other, key)
		}
		seen[key] = id
		if err := volume.CheckName(key); err != nil {
			t.Errorf("%v: %v", id, err)
		}
	}
	if _, ok := seen["data"]; !ok {
		t.Errorf("the key of a plain name isn't the name: %v", seen)
	}
}

// A tenant can't fill the machine's table of mounts. Volumes that are mounted already cost nothing, and others have their own room.
func TestMountedVolumesAreLimited(t *testing.T) {
	t.Parallel()
	_, v := newFakeVolumes(false)
	const maxMounted = 128
	l := &Launcher{ctx: t.Context(), volumes: v, config: Config{Store: forgetful{}, Namespaces: true, MaxVolumes: maxMounted}}
	var all []containerizer.Volume
	for n := range maxMounted + 2 {
		all = append(all, containerizer.Volume{Driver: "fake", Name: fmt.Sprint(n)})
	}
	claim := func(id, principal string, want bool, volumes ...containerizer.Volume) *container {
		t.Helper()
		c := l.newContainer(id, record{Principal: principal})
		c.spec.Volumes = volumes
		if err := l.claimVolumes(c); (err == nil) != want {
			t.Errorf("%s: the error is %v", id, err)
		}
		return c
	}
	first := claim("first", "mallory", true, all[0])
	claim("the rest", "mallory", true, all[1:maxMounted]...)
	claim("too many", "mallory", false, all[0], all[maxMounted])
	claim("the same", "mallory", true, all[1:100]...)
	claim("another tenant", "shop", true, all[maxMounted+1])
	if err := l.releaseVolumes(first); err != nil {
		t.Fatal(err)
	}
	claim("after an unmount, at two paths", "mallory", true, all[maxMounted], all[maxMounted])
}
