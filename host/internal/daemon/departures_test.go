package daemon

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/loop/clock"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// notingMachine records its events.
type notingMachine struct{ events []master.Event }

func (m *notingMachine) Step(_ clock.Time, ev master.Event) []master.Effect {
	m.events = append(m.events, ev)
	return nil
}

func (*notingMachine) State() *master.State { return nil }

func TestCallsOvertakeDepartures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const frameworks = 2000
		m, e := &notingMachine{}, &epoch{}
		e.loop = effect.NewLoop(m, now, func(context.Context, []master.Effect) error { return nil }, master.EventName)
		e.departures.loop = e.loop
		for i := range frameworks {
			_ = e.enqueue(t.Context(), master.StreamClosed{Framework: fmt.Sprint(i)})
			e.timerFired(master.TimerID{Kind: master.TimerFailover, Key: fmt.Sprint(i)})
		}
		_ = e.enqueue(t.Context(), master.Subscribe{})
		go func() { _ = e.loop.Run(t.Context()) }()
		synctest.Wait()
		at := slices.IndexFunc(m.events, func(ev master.Event) bool { _, ok := ev.(master.Subscribe); return ok })
		if at > mostDeparting || len(m.events) != 2*frameworks+1 {
			t.Errorf("SUBSCRIBE was number %d of %d events", at, len(m.events))
		}
	})
}
