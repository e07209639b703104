package access

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// claimRound is the interval for polling the revisions of the policies and the teams.
	claimRound = 2 * time.Second
	// claimLifetime is how long to cache an answer. Answers must expire, because policies can depend on the time or on other servers.
	claimLifetime = 10 * time.Minute
)

// claimWatch keeps the Claims of a team's jobs up to date.
type claimWatch struct {
	claimant

	// teams is the shared teams' revision, which is separate from the policies' revision. changed is when either revision last changed.
	teams   string
	changed time.Time
	checks  map[string]claimCheck
}

// claimCheck records the last policy check of a job's claims.
type claimCheck struct {
	asked   time.Time
	version *job.Version
	claims  *job.Claims
	// doubted lists the claims that have been denied once. A second denial in a row revokes them.
	doubted []string
}

// WatchClaims revokes the hosts, ports and front doors (ingress proxies) of a team's jobs when the team loses the right
// to them. It restores hosts and ports when the team regains the right. Nothing changes while the policies are
// unavailable. Only the leader may call WatchClaims, which returns when ctx ends.
func WatchClaims(ctx context.Context, t *scheduler.Team, teamsRevision func() string) {
	w := &claimWatch{claimant: newClaimant(t, "")}
	for backoff.Sleep(ctx, claimRound) == nil {
		if err := w.pass(ctx, teamsRevision()); err != nil && !errors.Is(err, scheduler.ErrStale) {
			t.Log.Debug("cannot check the team's hosts and front doors", "error", err)
		}
	}
}

func (w *claimWatch) pass(ctx context.Context, teams string) error {
	jobs := slices.DeleteFunc(w.team.state().Jobs(), func(j *job.Job) bool { return len(j.Claiming()) == 0 })
	if len(jobs) == 0 {
		return nil
	}
	answer, err := w.team.policies.askMaster(ctx, w.team.caller, remoteauth.Question{Action: authorizer.ViewJob})
	if err != nil || answer.Revision == "" {
		return err
	}
	if answer.Revision != w.revision || teams != w.teams {
		w.revision, w.teams, w.changed = answer.Revision, teams, time.Now()
	}
	earlier := w.checks
	w.checks = map[string]claimCheck{}
	for _, j := range jobs {
		w.checks[j.Name] = earlier[j.Name]
	}
	var failed error
	for _, j := range jobs { // keep going after an error, so that one job can't keep the others from being checked
		failed = cmp.Or(w.check(ctx, j), failed)
	}
	return failed
}

// check rechecks a job's claims if a check is due. It revokes a claim only after two denials in a row, so that a
// mistake in the policies does no harm if it's fixed quickly.
func (w *claimWatch) check(ctx context.Context, j *job.Job) error {
	last := w.checks[j.Name]
	// The authorizer may learn of team changes later than the scheduler does. So after a change, recheck with exponential backoff.
	lifetime := min(last.asked.Sub(w.changed), claimLifetime)
	if last.version == j.Current() && last.claims.Equal(j.Claims) && time.Since(last.asked) < lifetime {
		return nil
	}
	rulings, err := w.rule(ctx, j.Claiming())
	if err != nil {
		return err
	}
	r := rulings[j.Name]
	next := j.Claims.Checked(r.denied)
	check := claimCheck{asked: time.Now(), version: j.Current(), claims: j.Claims}
	isNews := func(claim string) bool { return !j.Claims.HasLost(claim) && !slices.Contains(last.doubted, claim) }
	// An automatic rollback can restart a front door (ingress proxy) that the team may no longer run. If so, SetClaims stops it again.
	revived := next.HasLost(job.DoorClaim) && !j.Stopped && j.Current().Spec.Task.FrontDoor != nil
	switch {
	case r.frozen || next.Equal(j.Claims) && !revived:
	case slices.ContainsFunc(next.Lost, isNews):
		check = claimCheck{doubted: next.Lost}
	default:
		if err := w.team.team.SetClaims(ctx, j, next); err != nil {
			return err
		}
		if len(next.Lost) > 0 {
			w.team.team.Log.Warn("job has lost a host or its front door", "job", j.Name, "lost", next.Lost, "reason", next.Reason)
		}
	}
	w.checks[j.Name] = check
	return nil
}
