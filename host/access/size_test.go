package access

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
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
		control.asking = NewShares(32)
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
