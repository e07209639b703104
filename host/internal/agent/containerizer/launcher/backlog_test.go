//go:build unix

package launcher

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// brokenIsolator refuses all containers. Until it's repaired, Cleanup returns err, or hangs if err is nil.
type brokenIsolator struct {
	containerizer.Isolator

	err      error
	repaired chan struct{}
}

func (*brokenIsolator) Prepare(context.Context, isolator.Spec) (isolator.Plan, error) {
	return isolator.Plan{}, sdk.Errorf(sdk.InvalidArgument, "refused")
}

func (b *brokenIsolator) Cleanup(ctx context.Context, _ isolator.CleanupRequest) error {
	if b.err == nil {
		select {
		case <-b.repaired:
		case <-ctx.Done():
		}
	}
	select {
	case <-b.repaired:
		return nil
	default:
		return b.err
	}
}

// noStore keeps no checkpoints.
type noStore struct{ forgetful }

func (noStore) Delete(string) error { return nil }

// smallBudget gives each principal limit bytes.
type smallBudget struct {
	limit int
	mu    sync.Mutex
	used  map[string]int
}

func newSmallBudget(limit int) *smallBudget {
	return &smallBudget{limit: limit, used: map[string]int{}}
}

func (b *smallBudget) Claim(principal string, bytes int) bool {
	fits := b.total(principal)+bytes <= b.limit
	if fits {
		b.Charge(principal, bytes)
	}
	return fits
}

func (b *smallBudget) Charge(principal string, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used[principal] += bytes
}

func (b *smallBudget) total(principal string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used[principal]
}

// backlogRig is a launcher whose launches fail. Like an agent, the rig dismisses each container that has failed, unless it's told not to.
type backlogRig struct {
	*Launcher

	t        *testing.T
	plugin   *brokenIsolator
	budget   *smallBudget
	keep     atomic.Bool
	launches int
}

func newBacklogRig(t *testing.T, cleanupErr error) *backlogRig {
	r := &backlogRig{t: t, budget: newSmallBudget(1 << 20), plugin: &brokenIsolator{err: cleanupErr, repaired: make(chan struct{})}}
	state := newIsolatorState(containerizer.IsolatorInstance{Name: "broken", Isolator: r.plugin})
	close(state.ready)
	r.Launcher = &Launcher{
		ctx: t.Context(), isolators: []*isolatorState{state}, containers: map[string]*container{}, events: make(chan containerizer.Event),
		config: Config{Store: noStore{}, Budget: r.budget, Fetches: &fetcher.Counts{}, LaunchTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)},
	}
	go func() {
		for {
			select {
			case e := <-r.events:
				if _, failed := e.(containerizer.Failed); failed && !r.keep.Load() {
					r.Destroy(t.Context(), e.Container())
				}
			case <-t.Context().Done():
				return
			}
		}
	}()
	return r
}

// launch launches a container, and waits until it has failed.
func (r *backlogRig) launch(s containerizer.Spec) {
	r.launches++
	s.ID, s.Sandbox = fmt.Sprint(r.launches), r.t.TempDir()
	if err := r.Launch(r.t.Context(), s); err != nil {
		r.t.Fatal(err)
	}
	time.Sleep(isolatorPatience + time.Second) // on synctest's fake clock
}

// A tenant is charged for the containers that pile up behind an isolator, until that has cleaned up.
func TestBacklogIsCharged(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{"hangs": nil, "fails": sdk.Errorf(sdk.FailedPrecondition, "broken")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const containers = 4
				r := newBacklogRig(t, err)
				for range containers {
					r.launch(containerizer.Spec{Principal: "mallory", Task: strings.Repeat("x", backlogOverhead)}) // it counts twice
				}
				if n := r.budget.total("mallory"); n < containers*2*backlogOverhead {
					t.Errorf("%d containers count as %d bytes", containers, n)
				}
				close(r.plugin.repaired)
				if time.Sleep(time.Hour); r.budget.total("mallory") != 0 {
					t.Error("the containers still count after the repair")
				}
			})
		})
	}
}

// The agent charges for a container until it dismisses it. So a tenant that ends thousands of tasks at once can launch new ones.
func TestBacklogBeginsWithDismissal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newBacklogRig(t, nil)
		r.keep.Store(true)
		r.launch(containerizer.Spec{Principal: "shop"})
		if n := r.budget.total("shop"); n != 0 {
			t.Errorf("before the dismissal, the backlog has %d bytes", n)
		}
		r.Destroy(t.Context(), "1")
		if n := r.budget.total("shop"); n < backlogOverhead {
			t.Errorf("after the dismissal, the backlog has %d bytes", n)
		}
	})
}

// After a reboot, the agent dismisses all containers at once, and their frameworks launch new ones right away.
func TestBacklogIgnoresContainersFoundEnded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newBacklogRig(t, nil)
		r.folder, r.own = t.TempDir(), &initRuntime{r.Launcher}
		c, err := r.restore("old", record{Principal: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		r.containers[c.id] = c
		r.resume(t.Context(), c)
		r.Destroy(t.Context(), c.id)
		if time.Sleep(time.Minute); c.reached(cleaned) {
			t.Error("the container doesn't wait for the isolator")
		}
		if n := r.budget.total("shop"); n != 0 {
			t.Errorf("the backlog has %d bytes", n)
		}
	})
}

// A launch that fails early doesn't wait for isolators. It drops its resources, which can be large, and which the backlog doesn't count.
func TestEarlyFailureLeavesLittle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newBacklogRig(t, nil)
		mem, err := resource.New(resource.Resource{Name: "mem", Kind: resource.KindScalar, Scalar: 1000})
		if err != nil {
			t.Fatal(err)
		}
		r.keep.Store(true)
		r.launch(containerizer.Spec{Resources: mem, Image: &containerizer.Image{Name: "none"}})
		c := r.find("1")
		if !c.reached(cleaned) {
			t.Error("the container waits for an isolator that has never heard of it")
		}
		if len(r.known(r.isolators[0])) > 0 {
			t.Error("an isolator that recovers hears of the container, but never gets its Cleanup")
		}
		if !c.size.resources.IsEmpty() || !c.spec.Resources.IsEmpty() {
			t.Error("the container still has its resources")
		}
	})
}

// Work that waits for a locked folder keeps one of the agent's threads, even after the container has ended.
func TestBacklogCountsBlockedWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, unlocked := newBacklogRig(t, nil), make(chan struct{})
		close(r.plugin.repaired)
		c := r.newContainer("blocked", record{Principal: "mallory"})
		r.containers[c.id] = c
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		_ = r.inSandbox(ctx, c, func() error { <-unlocked; return nil })
		go r.fail(c, errDestroyed)
		if time.Sleep(time.Minute); r.budget.total("mallory") == 0 {
			t.Error("the container doesn't count while its work is blocked")
		}
		close(unlocked)
		if time.Sleep(time.Minute); r.budget.total("mallory") != 0 {
			t.Error("the container still counts")
		}
	})
}
