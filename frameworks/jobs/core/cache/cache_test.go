package cache

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func newCache() *Cache {
	s := &step.State{Now: time.Unix(1e9, 0), Budget: step.Limit}
	fl := fleet.New(s, nil)
	c := New(s, fl, volume.New(s, fl, nil, nil))
	c.OnEnd = func(*Entry, *job.Instance) {}
	return c
}

func service(t *testing.T, name string, after ...string) *job.Version {
	t.Helper()
	v := &job.Version{Number: 1, Revision: 1, Spec: job.Spec{Name: name, After: after, Task: job.Task{Command: "x"}}}
	if err := v.Spec.Normalize(); err != nil {
		t.Fatal(err)
	}
	return v
}

func load(c *Cache, v *job.Version) *Entry {
	return c.Load(&job.Job{Name: v.Spec.Name, Versions: []*job.Version{v}}, nil)
}

func add(c *Cache, e *Entry, phase job.Phase) *job.Instance {
	i := &job.Instance{ID: c.NewID(), Job: e.Name, Revision: 1, Phase: phase, Launched: c.Now}
	c.Add(e, i)
	return i
}

// reviews empties the review queue, and returns the names of the jobs that were in it.
func reviews(c *Cache) string {
	var names []string
	for c.Backlog() > 0 {
		names = append(names, c.Next().Name)
	}
	return strings.Join(names, " ")
}

func TestInstanceTransitions(t *testing.T) {
	t.Parallel()
	const ends = " succeeded failed stopped lost"
	allowed := map[job.Phase]string{
		job.Starting:    "running unreachable killing" + ends,
		job.Running:     "draining unreachable killing" + ends,
		job.Unreachable: "starting running killing" + ends,
		job.Draining:    "killing stopped",
		job.Killing:     ends,
		job.Succeeded:   "", job.Failed: "", job.Stopped: "", job.Lost: "",
	}
	for from := range allowed {
		for to := range allowed {
			c, want := newCache(), from
			if slices.Contains(strings.Fields(allowed[from]), string(to)) {
				want = to
			}
			i := add(c, load(c, service(t, "web")), from)
			if c.Enter(i, to); i.Phase != want {
				t.Errorf("from %s to %s: it's %s, want %s", from, to, i.Phase, want)
			}
		}
	}
}

func TestDismissedInstanceDrainsAndIsNoFailure(t *testing.T) {
	t.Parallel()
	c := newCache()
	e := load(c, service(t, "web"))
	i := add(c, e, job.Running)
	i.Ports = []job.BoundPort{{Number: 80}}
	c.Dismiss(i, "replaced")
	if c.WatchInstances(e); i.Phase != job.Draining || len(c.Out.Kill) > 0 {
		t.Fatalf("it's %s, and %v are killed", i.Phase, c.Out.Kill)
	}
	c.Now = e.Wake
	if c.WatchInstances(e); len(c.Out.Kill) != 1 {
		t.Fatalf("after the drain, %v are killed", c.Out.Kill)
	}
	if c.End(i, job.Failed); i.Phase != job.Stopped || e.LastFailure != nil || len(c.Instances) > 0 {
		t.Errorf("it's %s, the last failure is %v, and %d instances are left", i.Phase, e.LastFailure, len(c.Instances))
	}
}

func TestFailuresInARowPauseLonger(t *testing.T) {
	t.Parallel()
	c := newCache()
	e := load(c, service(t, "web"))
	for n, want := range []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second} {
		first, second := add(c, e, job.Running), add(c, e, job.Running) // instances launched together count as one failure
		c.Now = c.Now.Add(time.Millisecond)
		c.End(first, job.Failed)
		c.End(second, job.Failed)
		if got := e.NotBefore.Sub(c.Now); got != want {
			t.Errorf("round %d: the pause is %s, want %s", n, got, want)
		}
		c.Now = e.NotBefore
	}
}

func TestOnlyChangesAreStored(t *testing.T) {
	t.Parallel()
	c := newCache()
	load(c, service(t, "same"))
	load(c, service(t, "changed")).Wanted = 2
	c.Collect()
	if jobs := c.Out.Change.Jobs; len(jobs) != 1 || jobs[0].Name != "changed" || jobs[0].Versions != nil {
		t.Errorf("want only the changed job, without its stored version, got %+v", jobs)
	}
}

// One request can change the phases of thousands of jobs, so a phase change must not scan all jobs.
func TestOnlyDependentsAreLookedAt(t *testing.T) {
	t.Parallel()
	c := newCache()
	a, b := load(c, service(t, "a")), load(c, service(t, "b"))
	load(c, service(t, "stays", "a", "a"))
	moves, purged := load(c, service(t, "moves", "a")), load(c, service(t, "purged", "a"))
	reviews(c)
	c.AddVersion(moves, service(t, "moves", "b"))
	c.Remove(purged)
	c.Jobs["unrelated"] = &Entry{} // reading its spec would panic
	for e, want := range map[*Entry]string{a: "stays", b: "moves"} {
		c.TouchDependents(e)
		if got := reviews(c); got != want {
			t.Errorf("after %s, the backlog is %q, want %q", e.Name, got, want)
		}
	}
	if n := len(c.dependents["a"]); n != 1 {
		t.Errorf("a has %d dependents", n)
	}
}
