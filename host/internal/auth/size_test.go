package auth

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// silent is an authorizer that counts requests, and never answers.
type silent struct {
	authorizer.Authorizer
	asked atomic.Int32
}

func (s *silent) Authorize(ctx context.Context, _ authorizer.Request) (authorizer.Answer, error) {
	s.asked.Add(1)
	<-ctx.Done()
	return authorizer.Answer{}, ctx.Err()
}

// However many CPUs a master has, a principal can't fill the authorizer's memory.
func TestLargeRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		auth := &silent{}
		control := NewControl(auth)
		control.asking, control.queueing = NewShares(32), NewShares(32)
		t.Cleanup(func() { time.Sleep(2 * hangUpGrace) })
		large := &Endpoint{Path: strings.Repeat("x", requestSize*2/5)}
		for _, who := range []string{"greedy", "greedy", "greedy", "greedy", "other"} {
			go func() { _, _ = control.Check(t.Context(), Principal{Name: who}, authorizer.GetEndpointWithPath, large) }()
		}
		synctest.Wait()
		if got := auth.asked.Load(); got != 3 {
			t.Errorf("the authorizer got %d requests at a time, want 2 of one principal and 1 of the other", got)
		}
	})
}

// Each task in a request has a copy of its framework's labels. More CPUs must not multiply the copies that wait in memory.
func TestFewRequestsAreBuilt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		control := NewControl(&silent{})
		control.asking, control.queueing = NewShares(32), NewShares(32)
		t.Cleanup(func() { time.Sleep(2 * hangUpGrace) })
		all := &mesos.Labels{}
		for i := range 1000 {
			all.Labels = append(all.Labels, &mesos.Label{Key: new(strconv.Itoa(i))})
		}
		var copies atomic.Int32
		f := &Framework{Labels: func() *mesos.Labels { copies.Add(1); return all }}
		objects := slices.Repeat([]Object{f}, many)
		for range 32 {
			go func() {
				_, _ = control.Decide(t.Context(), Principal{Name: "greedy"}, authorizer.ViewFramework, objects...)
			}()
		}
		synctest.Wait()
		if got := copies.Load(); got > many {
			t.Errorf("%d copies of the labels are in memory, want at most %d", got, many)
		}
	})
}

// The authorizer may go on with a request after its client has hung up. So the principal's next request must still wait, but not forever.
func TestHangingUpDoesNotEndTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		auth := &silent{}
		control := NewControl(auth)
		control.asking = NewShares(1)
		hangUp := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if err := control.CheckRead(ctx, Principal{Name: "greedy"}, "/"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got error %v, want the context's", err)
			}
		}
		for round := range int32(2) {
			for range 10 {
				go hangUp()
				time.Sleep(10 * time.Millisecond)
			}
			if time.Sleep(hangUpGrace); auth.asked.Load() != round+1 {
				t.Errorf("the authorizer got %d requests, want %d", auth.asked.Load(), round+1)
			}
		}
	})
}
