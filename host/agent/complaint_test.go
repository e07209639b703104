package agent

import (
	"fmt"
	"testing"
	"time"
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
