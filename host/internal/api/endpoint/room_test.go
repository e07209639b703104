package endpoint

import (
	"context"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

func TestRoomIsForOneResponseOfEachPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const large = LargeObject + 1
		turns, pacer := NewAllowance(1), &Pacer{long: make(chan struct{}, 1)}
		paced := pacer.Pace(httptest.NewRecorder(), auth.Principal{})
		paced.Begin()
		room := func(who string) *Room { return turns.Room(auth.Principal{Name: who}, paced) }
		first := room("web")
		for i, err := range []error{
			first.Make(t.Context(), large), first.Make(t.Context(), large), room("web").Make(t.Context(), LargeObject), room("db").Make(t.Context(), large),
		} {
			if err != nil {
				t.Errorf("call %d: %v", i, err)
			}
		}
		if room("web").Make(t.Context(), large) == nil {
			t.Error("two responses have large objects")
		}
		_, _ = paced.Write(make([]byte, unpaced))
		waited := make(chan error)
		go func() { waited <- room("web").Make(t.Context(), large) }()
		if synctest.Wait(); len(pacer.long) != 0 {
			t.Error("a response that waits keeps its turn for the CPU")
		}
		if first.Leave(); <-waited != nil {
			t.Error("the next response doesn't get the turn")
		}
	})
}

// A response that waits for its turn doesn't keep an old state in memory.
func TestRoomUntil(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		turns, who, began := NewAllowance(1), auth.Principal{Name: "web"}, time.Now()
		_, _ = turns.Take(t.Context(), who, 1)
		current, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		room := turns.Room(who, httptest.NewRecorder())
		room.Until(current)
		if err := room.Make(t.Context(), LargeObject+1); err == nil || time.Since(began) != time.Second {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}
