package master

import (
	"fmt"
	"slices"
	"testing"
)

func TestPrincipalWithMostCompletedFrameworksLosesItsOldest(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxCompletedFrameworks = 3 })
	complete := func(principal string) string {
		_, id := r.subscribe(of(principal, ""))
		r.step(Teardown{Framework: id})
		return id
	}
	check := func(want ...string) {
		t.Helper()
		var got []string
		for f := range r.m.State().CompletedFrameworks() {
			got = append(got, f.ID)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the completed frameworks are %v, want %v", got, want)
		}
	}
	web := complete("web")
	var batch []string
	for range 5 {
		batch = append(batch, complete("batch"))
	}
	check(web, batch[3], batch[4])
	anonymous := complete("")
	check(web, batch[4], anonymous)
	check(batch[4], anonymous, complete("ops")) // among equals, the oldest goes
}

func TestCompletedTasksMakeRoom(t *testing.T) {
	t.Parallel()
	const limit, size = 1 << 20, 20 << 10
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = limit })
	_, agent := r.agent("h1")
	complete := func(principal string) (ids []taskRef) {
		stream, id := r.subscribe(of(principal, ""))
		for i := range 8 {
			task := command(fmt.Sprint(i), agent, "cpus:0.1;mem:32")
			task.Labels = labels(size)
			r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:0.1;mem:32")}, task))
			ids = append(ids, taskRef{id, fmt.Sprint(i)})
		}
		r.step(Teardown{Framework: id})
		return ids
	}
	own, others := complete("a"), complete("b")
	kept := func(all []taskRef) []taskRef {
		return slices.DeleteFunc(slices.Clone(all), func(ref taskRef) bool { return r.m.completed(ref) == nil })
	}
	for _, tt := range []struct{ present, want int }{{limit / 2, 8}, {limit - 5*size, 4}, {limit, 1}} {
		more := tt.present - r.m.present(holder{aPrincipal, "a"})
		r.m.Step(r.now, Borrowed{"a", more})
		r.m.Step(r.now, TimerFired{TimerID{TimerHistory, "a"}})
		r.m.Step(r.now, Borrowed{"a", 0})
		if got := kept(own); !slices.Equal(got, own[8-tt.want:]) || len(kept(others)) != 8 {
			t.Errorf("with %d bytes in use, %v are left, and %v of others; want the last %d, and all", tt.present, got, kept(others), tt.want)
		}
	}
}
