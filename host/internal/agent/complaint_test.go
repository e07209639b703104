package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestRefusedTasksDontFloodTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.AuthorizeTasks = true })
	r.register()
	next := 0
	refuse := func(tasks int) (lines int) {
		for range tasks {
			next++
			r.say(runMessage("f1", fmt.Sprint("t", next)))
			for _, e := range r.a.Step(r.now, Authorized{Container: r.did[0].(Authorize).Container, Denied: "no"}) {
				if _, ok := e.(Log); ok {
					lines++
				}
			}
		}
		return lines
	}
	if n := refuse(110); n != 100 {
		t.Errorf("%d lines were logged, want 100", n)
	}
	r.now.Mono += time.Minute
	if n := refuse(1); n != 1 {
		t.Errorf("a minute later, %d lines were logged, want 1", n)
	}
}

func TestFailedResizesDontFloodTheLog(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor()
	r.report(c, 0, mesos.TaskState_TASK_FINISHED, nil)
	for range 100 { // as if the principal's other executors had failed, too
		r.a.refusals.Take(r.now.Mono, r.a.containers[c].executor.framework.principal, nil)
	}
	for _, want := range []bool{false, true} {
		logged := slices.ContainsFunc(r.a.Step(r.now, Resized{Container: c, Err: "no"}), func(e Effect) bool { _, ok := e.(Log); return ok })
		if logged != want {
			t.Errorf("logged = %t, want %t", logged, want)
		}
		r.pass(time.Minute)
	}
}
