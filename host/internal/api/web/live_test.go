package web

import (
	"context"
	"errors"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

func TestFramesAreBooked(t *testing.T) {
	t.Parallel()
	for entries, fits := range map[int]bool{1000: true, 1_000_000: false} {
		gate := admit.New(admit.Config{Memory: 1 << 20})
		ticket, err := gate.Admit(t.Context(), admit.Streams, "a", 0)
		if err != nil {
			t.Fatal(err)
		}
		list := kind{ask: func(context.Context, auth.Principal, *master.State, url.Values) (parts, error) {
			return parts{"list": listed{entries, 0}}, nil
		}}
		s := &stream{UI: New(Config{Control: auth.NewControl(nil)}), w: httptest.NewRecorder(), slots: []*slot{{kind: list}}}
		err = s.update(ticket.Context(), &census.Census{})
		_, shed := errors.AsType[*admit.Refusal](context.Cause(ticket.Context()))
		if stats := gate.Stats(); (err == nil) != fits || shed == fits || fits && (stats.Bytes < admit.Overhead+1000*listEntry || stats.Taken[admit.Reads] > 0) {
			t.Errorf("%d entries: got %v, %+v", entries, err, stats)
		}
	}
}

func TestIndexRunsWhileSomebodyLooks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Bool
		d := &demand{wanted: make(chan struct{}, 1)}
		go d.run(t.Context(), func(ctx context.Context) {
			running.Store(true)
			<-ctx.Done()
			running.Store(false)
		})
		check := func(after time.Duration, want bool) {
			t.Helper()
			time.Sleep(after)
			if synctest.Wait(); running.Load() != want {
				t.Fatalf("running = %t", !want)
			}
		}
		for range 2 {
			check(keepIndex, false)
			first, second := d.watch(), d.watch()
			first()
			check(2*keepIndex, true)
			second()
			check(keepIndex/2, true)
		}
	})
}
