package access

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestWhichRightsOutlastTheStartOfAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		pause        time.Duration
		teamsChanges int64
		want         bool
	}{
		"a recent answer":          {time.Minute, 0, true},
		"an old answer":            {time.Hour, 0, false},
		"an answer of other teams": {time.Minute, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var epoch atomic.Int64
			var down error
			p := NewPolicies(func(context.Context, string, remoteauth.Question) (remoteauth.Answer, error) {
				return remoteauth.Answer{GovernsJobs: true, Decisions: []remoteauth.Decision{{Allowed: true}}}, down
			}, &epoch)
			if permit, err := p.ForScheduler(t.Context(), Caller{}, "", Metrics); err != nil || !permit.Allowed() {
				t.Fatalf("%s: the policies' answer doesn't count: %v", name, err)
			}
			time.Sleep(c.pause)
			epoch.Add(c.teamsChanges)
			down = job.ErrUnavailable
			if permit, err := p.ForScheduler(t.Context(), Caller{}, "", Metrics); err != nil || permit.Allowed() != c.want {
				t.Errorf("%s: got %v and %v, want %v", name, permit.Allowed(), err, c.want)
			}
		})
	}
}

func TestItIsNoOutageWhileOthersGetAnswers(t *testing.T) {
	var p *Policies
	p = NewPolicies(func(ctx context.Context, credentials string, _ remoteauth.Question) (remoteauth.Answer, error) {
		if credentials == "other" {
			return remoteauth.Answer{GovernsJobs: true}, nil
		}
		_, err := p.ask(ctx, Caller{Credentials: "other"}, remoteauth.Question{Action: authorizer.ViewJob})
		return remoteauth.Answer{}, errors.Join(err, context.DeadlineExceeded)
	}, &atomic.Int64{})
	if _, err := p.ForScheduler(t.Context(), Caller{}, authorizer.MembershipMonitor, Metrics); !errors.Is(err, job.ErrUnavailable) {
		t.Errorf("got %v, want that membership doesn't decide", err)
	}
}
