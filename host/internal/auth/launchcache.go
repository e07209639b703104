package auth

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Launches are the only changes that come by the thousand, so they're the only ones that the host decides itself. It does so with the
// authorizer's predicate for the principal, and only if all of this holds:
//
//   - The authorizer has let the host cache a decision about one of the principal's launches. One that logs its decisions doesn't.
//   - That decision and the predicate are from the current revision, and haven't expired.
//   - The authorizer is up.
//   - The predicate allows all objects. Only the authorizer can say why one is denied.

// Disconnected tells the Control that the authorizer's process has ended. Until Run sees a revision again, it's asked about each launch.
func (c *Control) Disconnected() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.cache.launches = nil
}

// decideLaunch is like ask, for the action RunTask.
func (c *Control) decideLaunch(ctx context.Context, who Principal, objects []Object) (Verdict, error) {
	key := cacheKey(who, authorizer.RunTask)
	known, found, connected := c.cache.launch(key)
	if found && !known.NeedsBatch && allowsAll(&known.Predicate, objects) {
		return allowAll(len(objects), known.Revision), nil
	}
	v, err := c.ask(ctx, who, authorizer.RunTask, objects)
	if err != nil || found || !connected || !time.Now().Before(v.validUntil) {
		return v, err
	}
	known, err = c.filter(ctx, who, authorizer.RunTask)
	if err != nil || known.Revision != v.Revision || !time.Now().Before(known.ValidUntil) { // don't try again with each launch
		known = authorizer.FilterAnswer{NeedsBatch: true, Revision: v.Revision, ValidUntil: v.validUntil}
	} else if v.validUntil.Before(known.ValidUntil) {
		known.ValidUntil = v.validUntil
	}
	c.cache.putLaunch(key, known)
	return v, nil
}

func allowsAll(p *authorizer.Predicate, objects []Object) bool {
	for _, o := range objects {
		if !p.Eval(o) {
			return false
		}
	}
	return true
}

func (c *cache) launch(key string) (_ authorizer.FilterAnswer, found, connected bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer, found := c.launches[key]
	return answer, found && c.now().Before(answer.ValidUntil), c.launches != nil
}

func (c *cache) putLaunch(key string, answer authorizer.FilterAnswer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.launches) >= maxCached {
		clear(c.launches)
	}
	if c.launches != nil && answer.Revision == c.revision {
		c.launches[key] = answer
	}
}
