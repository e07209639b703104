package auth_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// slow is an authorizer that doesn't answer about one principal until the test ends.
type slow struct {
	authorizer.Authorizer
	asked map[string]int
}

func (s *slow) Authorize(ctx context.Context, r authorizer.Request) (authorizer.Answer, error) {
	s.asked[r.Subject.Principal]++
	if r.Subject.Principal == "greedy" {
		<-ctx.Done()
		return authorizer.Answer{}, ctx.Err()
	}
	return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: true}}}, nil
}

// One principal with many requests doesn't take all of the authorizer's time.
func TestOnePrincipalAsksLittleAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // requests outlive their callers
		plugin := &slow{asked: map[string]int{}}
		control := auth.NewControl(plugin)
		ask := func(who string) error {
			_, err := control.Check(t.Context(), auth.Principal{Name: who}, authorizer.RegisterFramework, &auth.Role{})
			return err
		}
		for range 100 {
			go func() { _ = ask("greedy") }()
			synctest.Wait()
		}
		if most := max(1, runtime.GOMAXPROCS(0)/2); plugin.asked["greedy"] != most {
			t.Errorf("the authorizer got %d requests at a time, want %d", plugin.asked["greedy"], most)
		}
		if err := ask("modest"); err != nil {
			t.Error(err)
		}
	})
}

// leisurely is an authorizer that takes a second for each request.
type leisurely struct{ authorizer.Authorizer }

func (leisurely) Authorize(context.Context, authorizer.Request) (authorizer.Answer, error) {
	time.Sleep(time.Second)
	return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: true}}}, nil
}

// A question holds one of a tunnel's few slots. A principal must not be able to keep it there by queueing other requests.
func TestQuestionsGoAheadOfWaitingRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // requests outlive their callers
		control, who := auth.NewControl(leisurely{}), auth.Principal{Name: "greedy"}
		for range 20 * runtime.GOMAXPROCS(0) {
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
