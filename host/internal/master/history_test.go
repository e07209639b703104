package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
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
		r.m.charge(r.m.accountOf("a"), more, 0)
		r.m.Step(r.now, TimerFired{TimerID{TimerHistory, "a"}})
		r.m.charge(r.m.accountOf("a"), -more, 0)
		if got := kept(own); !slices.Equal(got, own[8-tt.want:]) || len(kept(others)) != 8 {
			t.Errorf("with %d bytes in use, %v are left, and %v of others; want the last %d, and all", tt.present, got, kept(others), tt.want)
		}
	}
}

// A tenant can choose why its tasks fail, for example through the response of the server that hosts their URIs.
func TestLongMessagesStayNearTheLimit(t *testing.T) {
	t.Parallel()
	const limit = 256 << 10
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = limit })
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	long, kept := strings.Repeat("x", 2900), 0
	for n := range 80 { // nearly as many as fit
		task := fmt.Sprint(n)
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:1")}, command(task, agent, "mem:1")))
		u, s := update(id, agent, task, n+1, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED), &mesos.TaskStatus{}
		mustDecode(u.GetStatus(), s)
		s.Message = &long
		u.Status = encode(s)
		if r.say(conn, u); r.lastStatus(stream).GetMessage() != long {
			t.Fatalf("the framework got %.100q", r.lastStatus(stream).GetMessage())
		}
		kept += len(r.m.State().Task(id, task).statuses)
	}
	if first := r.m.State().Task(id, "0").LatestStatus().GetMessage(); first != long || kept > limit*5/8 {
		t.Errorf("the statuses take %d bytes, and the first message has %d", kept, len(first))
	}
}
