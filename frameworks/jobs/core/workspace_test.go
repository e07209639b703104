package core

import (
	"testing"
	"time"
)

func TestIdleWorkspaceStopsOnlyAfterItsNotice(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Minute
	w := newWorld(t, "rack")
	w.submit(`job "a" { type = "batch"; task { command = "x" } }`)
	w.pass(5)
	id := w.state.Instances("a")[0].ID
	expectAfter := func(idle, timeout time.Duration, announced bool) {
		t.Helper()
		w.Runs.NoteIdle(id, idle, timeout)
		w.pass(20)
		if w.state.Job("a").Stopped {
			t.Fatalf("it has stopped after %v of %v", idle, timeout)
		}
		if stop := w.state.Instances("a")[0].IdleStop; stop.IsZero() == announced {
			t.Fatalf("after %v of %v, the stop is at %v", idle, timeout, stop)
		}
	}
	expectAfter(time.Minute, timeout, false)
	expectAfter(90*time.Second, timeout, true)
	expectAfter(0, timeout, false)
	expectAfter(time.Hour, 0, false)
	expectAfter(time.Hour, timeout, true) // the team has just lowered the timeout
	expectAfter(time.Hour, timeout, true) // the stop was announced 30 seconds ahead, and only 20 have passed
	w.Runs.NoteIdle(id, time.Hour, timeout)
	w.pass(20)
	if j := w.state.Job("a"); !j.Stopped || j.LastRun().Message != "it was idle for 2m0s" || len(w.state.Instances("a")) > 0 {
		t.Errorf("the job hasn't stopped for being idle: %+v", j.LastRun())
	}
}
