package auth

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// maxCached limits the number of cached answers, because clients choose their principals.
const maxCached = 4096

// cache remembers what principals may see, for the current revision of the policies. While the revision is unknown, for
// example because the authorizer is down, it is empty, so that reads fail closed.
type cache struct {
	now func() time.Time
	// generation counts how often the cache was emptied. A change of the shared teams keeps the revision, so only the generation
	// in which a question was asked shows that its answer is out of date.
	generation atomic.Uint64

	mu       sync.Mutex
	revision string
	filters  map[string]authorizer.FilterAnswer
	// launches is nil while the authorizer is down. dependsOn are the fields that it has named last.
	launches  map[launchKey]launch
	dependsOn []string
}

func newCache() *cache {
	return &cache{now: time.Now, filters: map[string]authorizer.FilterAnswer{}}
}

// setRevision sets the current revision, and empties the cache. An empty revision means that it is unknown.
func (c *cache) setRevision(revision string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.launches, c.dependsOn = nil, nil; revision != "" {
		c.launches = map[launchKey]launch{}
	}
	clear(c.filters)
	c.revision = revision
	c.generation.Add(1)
}

func (c *cache) filter(who Principal, action authorizer.Action) (authorizer.FilterAnswer, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer, ok := c.filters[cacheKey(who, action)]
	return answer, ok && c.now().Before(answer.ValidUntil)
}

func (c *cache) put(asked uint64, who Principal, action authorizer.Action, answer authorizer.FilterAnswer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.revision == "" || asked != c.generation.Load() || answer.Revision != c.revision || !c.now().Before(answer.ValidUntil) {
		return
	}
	if len(c.filters) >= maxCached {
		clear(c.filters)
	}
	c.filters[cacheKey(who, action)] = answer
}

// cacheKey returns the same key for two principals only if their names, groups and claims are equal.
func cacheKey(who Principal, action authorizer.Action) string {
	key, err := json.Marshal([]any{action, who.Name, who.Groups, who.Claims})
	if err != nil { // strings and a map of strings can always be marshalled
		panic(err)
	}
	return string(key)
}

// These are the shortest and longest pauses before Run asks the authorizer for its revisions again.
const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = 5 * time.Second
)

// Run follows the revisions of the policies until ctx is done. This enables the cache; without Run, the authorizer is
// asked for every request. changed is called with each revision; it may be nil.
func (c *Control) Run(ctx context.Context, changed func(authorizer.Revision)) {
	if c.auth == nil {
		return
	}
	pause := backoff.Backoff{First: firstRetry, Last: lastRetry}
	for ctx.Err() == nil {
		_ = c.auth.Revisions(ctx, authorizer.RevisionsRequest{}, func(r authorizer.Revision) error {
			pause.Reset()
			c.cache.setRevision(r.ID)
			c.latest.Store(&r)
			if changed != nil {
				changed(r)
			}
			return nil
		})
		c.cache.setRevision("")
		c.latest.Store(nil)
		_ = pause.Wait(ctx)
	}
}

// Generation returns a number that changes whenever the authorizer's decisions may have changed.
func (c *Control) Generation() uint64 { return c.cache.generation.Load() }

// Revision returns the revision of the policies that Run has seen last. It is zero while that is unknown.
func (c *Control) Revision() authorizer.Revision {
	if r := c.latest.Load(); r != nil {
		return *r
	}
	return authorizer.Revision{}
}
