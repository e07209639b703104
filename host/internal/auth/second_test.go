package auth_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// leisurely is an authorizer that takes a second for each request.
type leisurely struct{ authorizer.Authorizer }

func (leisurely) Authorize(context.Context, authorizer.Request) (authorizer.Answer, error) {
	time.Sleep(time.Second)
	return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: true}}}, nil
}

// Another daemon can have only a few authorization questions pending at once, and all principals share that limit. So a
// principal must not be able to delay an answer by queueing other requests.
func TestQuestionsGoAheadOfWaitingRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // let the authorizer's requests finish, since they outlive their callers
		control, who := auth.NewControl(leisurely{}), auth.Principal{Name: "greedy"}
		for range 100 {
			go func() { _ = control.CheckRead(t.Context(), who, "/") }()
		}
		synctest.Wait()
		began := time.Now()
		o, err := control.Opinion(t.Context(), who, auth.Question{Action: authorizer.GetEndpointWithPath, Object: map[string]any{}})
		if took := time.Since(began); err != nil || !o.Allowed || took > 2*time.Second {
			t.Errorf("got %+v and %v after %v, want an answer after one other request", o, err, took)
		}
	})
}
