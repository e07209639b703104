package access_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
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
		auth := &slow{asked: map[string]int{}}
		control := access.NewControl(auth)
		ask := func(who string) error {
			_, err := control.Check(t.Context(), access.Principal{Name: who}, authorizer.RegisterFramework, &access.Role{})
			return err
		}
		for range 100 {
			go func() { _ = ask("greedy") }()
			synctest.Wait()
		}
		if most := max(1, runtime.GOMAXPROCS(0)/2); auth.asked["greedy"] != most {
			t.Errorf("the authorizer got %d requests at a time, want %d", auth.asked["greedy"], most)
		}
		if err := ask("modest"); err != nil {
			t.Error(err)
		}
	})
}
