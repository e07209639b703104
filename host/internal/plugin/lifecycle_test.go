package plugin

import (
	"math/rand/v2"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
)

func seededLifecycle() *lifecycle { return newLifecycle(rand.New(rand.NewPCG(1, 2))) }

func TestLife(t *testing.T) {
	t.Parallel()
	m, now := seededLifecycle(), time.Unix(0, 0)
	if m.Step(now, eventStarted); m.State() != report.Ready {
		t.Fatal(m.State())
	}
	full := leastBackoff
	alarms := 0
	for i := range 14 {
		action := m.Step(now, eventEnded)
		if !action.Kill || action.Start || action.Wait > full || action.Wait < full*3/4 {
			t.Fatalf("failure %d: got %+v, want a wait of up to a quarter less than %v", i, action, full)
		}
		wantState := report.BackingOff
		if full == mostBackoff {
			wantState = report.Failed
		}
		if m.State() != wantState {
			t.Fatalf("failure %d: got state %s, want %s", i, m.State(), wantState)
		}
		if action.Alarm {
			alarms++
		}
		if action := m.Step(now, eventWaited); !action.Start || m.State() != report.Starting || m.Restarts() != i+1 {
			t.Fatalf("failure %d: got %+v in state %s after the wait, want a start", i, action, m.State())
		}
		full = min(full*2, mostBackoff)
	}
	if alarms != 1 {
		t.Errorf("got %d alarms, want 1", alarms)
	}
	m.Step(now, eventStarted)
	now = now.Add(settledAfter)
	if action := m.Step(now, eventEnded); action.Wait > leastBackoff {
		t.Errorf("failure after a long time: got %+v, want the shortest wait", action)
	}
	m.Step(now, eventWaited)
	if action := m.Step(now, eventStop); !action.Kill || m.State() != report.Stopping {
		t.Errorf("Stop: got %+v, state %s", action, m.State())
	}
	if action := m.Step(now, eventEnded); action != (lifeAction{}) {
		t.Errorf("process ended while stopping: got %+v, want nothing to do", action)
	}
}

func TestAnyOrderOfEvents(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m, now := seededLifecycle(), time.Unix(0, 0)
		waiting := false
		for _, e := range rapid.SliceOf(rapid.SampledFrom([]lifeEvent{eventStarted, eventEnded, eventWaited, eventReplaced})).Draw(t, "events") {
			now = now.Add(time.Duration(rapid.Int64Range(0, int64(2*settledAfter)).Draw(t, "gap")))
			before := m.State()
			action := m.Step(now, e)
			if action.Start && before != report.BackingOff && before != report.Failed {
				t.Fatalf("got a start in state %s", before)
			}
			waiting = action.Wait > 0 || (waiting && !action.Start && e != eventReplaced)
			if s := m.State(); (s == report.BackingOff || s == report.Failed) && !waiting {
				t.Fatalf("state %s without a wait: the plugin would never be restarted", s)
			}
			if action.Wait > mostBackoff {
				t.Fatalf("got a wait of %v, longer than Most", action.Wait)
			}
		}
	})
}
