package launcher

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// stuckIsolator never finishes cleaning up, except for the container "shops".
type stuckIsolator struct {
	containerizer.Isolator

	stuck atomic.Int64
}

func (s *stuckIsolator) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	if r.Container.ID != "shops" {
		s.stuck.Add(1)
		<-ctx.Done()
	}
	return nil
}

// When many containers of a principal end at once, isolators get only a few calls at a time, and other principals don't wait. Even if
// some calls hang, every clean-up starts before its container's end is reported.
func TestCleanUpsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 10 * cleanUpsAtOnce
		plugin := &stuckIsolator{}
		state := newIsolatorState(containerizer.IsolatorInstance{Name: "stuck", Isolator: plugin})
		close(state.ready)
		l := &Launcher{ctx: t.Context(), isolators: []*isolatorState{state}}
		cleanUp := func(principal, id string) {
			if err := l.cleanUpIsolators(&container{id: id, record: record{Principal: principal}}); err != nil && l.ctx.Err() == nil {
				t.Error(err)
			}
		}
		expect := func(when string, want int64) {
			t.Helper()
			if synctest.Wait(); plugin.stuck.Load() != want {
				t.Errorf("%s, the isolator has %d of mallory's calls, want %d", when, plugin.stuck.Load(), want)
			}
		}
		for i := range many {
			go cleanUp("mallory", strconv.Itoa(i))
		}
		synctest.Wait()
		cleanUp("shop", "shops")
		expect("when shop is done", cleanUpsAtOnce)
		time.Sleep(turnPatience)
		expect("after the first turns", 2*cleanUpsAtOnce)
		time.Sleep(isolatorPatience - 2*turnPatience)
		expect("before the ends are reported", many)
	})
}

// stuckVolumes never finishes unmounting, except for the volume "shops".
type stuckVolumes struct {
	containerizer.Volumes

	stuck atomic.Int64
}

func (s *stuckVolumes) Unmount(ctx context.Context, name string) error {
	if name != "shops" {
		s.stuck.Add(1)
		<-ctx.Done()
	}
	return nil
}

// The same goes for volume plugins, which may start a process for each call. Calls that hang don't keep the rest waiting forever.
func TestUnmountsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		plugin := &stuckVolumes{}
		l := &Launcher{ctx: t.Context(), volumes: newVolumes("agent", []containerizer.VolumePlugin{{Name: "stuck", Volumes: plugin}})}
		close(l.volumes.plugins[0].ready)
		release := func(principal, id string) {
			c := &container{id: id, record: record{Principal: principal, Volumes: []volumeID{{Plugin: "stuck", Driver: "stuck", Name: id}}}}
			l.volumes.hold(id, c.record.Volumes)
			if err := l.releaseVolumes(c); err != nil && l.ctx.Err() == nil {
				t.Error(err)
			}
		}
		for i := range 10 * cleanUpsAtOnce {
			go release("mallory", strconv.Itoa(i))
		}
		synctest.Wait()
		release("shop", "shops")
		for turn := range int64(2) {
			if synctest.Wait(); plugin.stuck.Load() != (turn+1)*cleanUpsAtOnce {
				t.Errorf("in turn %d, the plugin has %d of mallory's calls", turn+1, plugin.stuck.Load())
			}
			time.Sleep(turnPatience) // fake time
		}
	})
}
