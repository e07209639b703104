package opa

import (
	"bytes"
	"cmp"
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// candidate is the state of one source of policies.
type candidate struct {
	// policy is the last version that compiled, or nil.
	policy *policy
	// problem is why a newer version was rejected, or why no version has been loaded.
	problem error
}

// offer records the outcome of loading the newest version.
func (c *candidate) offer(p *policy, err error) {
	if c.problem = err; err == nil {
		c.policy = p
	}
}

// reload loads the newest local policies from the folder or the bundle. It activates them if they compile and no policies were pushed.
func (a *Authorizer) reload(ctx context.Context) {
	p, err := a.newest(ctx)
	if err != nil && ctx.Err() != nil {
		return
	}
	a.switching.Lock()
	defer a.switching.Unlock()
	a.local.offer(p, err)
	if a.documents != nil || !a.config.Shared { // with shared policies, wait for the first documents, which may replace the local policies
		a.activate(ctx)
	}
}

// activate switches to the pushed policies, or to the local ones if none were pushed, and merges in the shared teams.
// The caller holds a.switching.
func (a *Authorizer) activate(ctx context.Context) {
	c := cmp.Or(a.pushed, &a.local)
	next, err := a.complete(ctx, c.policy)
	if err = cmp.Or(err, c.problem); ctx.Err() != nil {
		return
	}
	previous, teams := a.current.Load(), a.documents[document.Teams()].Revision()
	if !a.publish(next, errorText(err)) {
		return
	}
	switch {
	case next == nil:
		a.log.Warn("no policies; refusing all decisions", "error", err)
	case err != nil:
		a.log.Error("new policies rejected; still using the previous ones", "error", err, "revision", next.revision)
	case next != previous && (previous == nil || next.revision != previous.revision || teams != a.loggedTeams):
		// The condition keeps the log quiet when only the monthly resource usage has changed.
		for _, w := range next.warnings() {
			a.log.Warn("warning about the policies", "warning", w)
		}
		a.loggedTeams = teams
		a.log.Info("policies reloaded", "revision", next.revision, "pushed", a.pushed != nil, "teams", teams)
	}
}

// complete merges the shared teams into a policy. It returns the active policy if nothing has changed, or if the teams are invalid.
func (a *Authorizer) complete(ctx context.Context, p *policy) (*policy, error) {
	if p == nil {
		return nil, nil
	}
	active := a.current.Load()
	t, err := a.sharedData(p)
	switch {
	case err != nil:
		return active, err
	case active != nil && active.revision == p.revision && bytes.Equal(active.teams, t):
		return active, nil
	}
	next, err := p.withTeams(ctx, t)
	if err != nil {
		return active, err
	}
	return next, nil
}

// publish sets the active policy and the current error message, and reports whether either has changed.
func (a *Authorizer) publish(p *policy, problem string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p == a.current.Load() && problem == a.problem {
		return false
	}
	a.current.Store(p)
	a.problem = problem
	close(a.changed)
	a.changed = make(chan struct{})
	return true
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
