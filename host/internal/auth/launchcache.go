package auth

import (
	"crypto/sha256"
	"encoding/json"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// The host caches authorization decisions for launches, because there can be thousands of them. Other changes are too
// rare to cache. The cache works only while the authorizer is up, and only if the authorizer lists the fields that each
// decision depends on. An authorizer that logs its decisions needs to see every launch, so it lists no fields.

// launchKey is a cache key: a hash of a launch's principal and of the fields that the decision depends on.
type launchKey [sha256.Size]byte

type launch struct {
	decision   authorizer.Decision
	validUntil time.Time
}

func launchKeys(who Principal, objects []Object, fields []string) []launchKey {
	keys := make([]launchKey, len(objects))
	for i, o := range objects {
		text, err := json.Marshal([]any{subject(who), fields, fieldMap(partial{o, fields})})
		if err != nil { // can't happen: the fields hold only JSON types
			panic(err)
		}
		keys[i] = sha256.Sum256(text)
	}
	return keys
}

// Disconnected tells Control that the authorizer's process has ended. Launches aren't cached until Run gets a policy revision again.
func (c *Control) Disconnected() {
	c.cache.mu.Lock()
	defer c.cache.mu.Unlock()
	c.cache.launches, c.cache.dependsOn = nil, nil
}

// repeat returns the cached decisions for the launches. It returns false unless all of them are cached.
func (c *cache) repeat(who Principal, objects []Object) (Verdict, bool) {
	c.mu.Lock()
	fields := c.dependsOn
	c.mu.Unlock()
	if len(fields) == 0 {
		return Verdict{}, false
	}
	keys, now := launchKeys(who, objects, fields), c.now()
	c.mu.Lock()
	defer c.mu.Unlock()
	v := Verdict{Decisions: make([]authorizer.Decision, len(keys)), Revision: c.revision}
	for i, key := range keys {
		known := c.launches[key]
		if !now.Before(known.validUntil) {
			return Verdict{}, false
		}
		v.Decisions[i] = known.decision
	}
	return v, true
}

// putLaunches caches an answer's decisions, if the authorizer allows that. The answer may cover only the first few objects.
func (c *cache) putLaunches(asked uint64, who Principal, objects []Object, answer authorizer.Answer) {
	if len(answer.DependsOn) == 0 || len(objects) > many {
		return
	}
	keys := launchKeys(who, objects[:len(answer.Decisions)], answer.DependsOn)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.launches == nil || asked != c.generation.Load() || answer.Revision != c.revision {
		clear(c.launches) // the cached decisions may be from older policies
		return
	}
	if len(c.launches)+len(keys) > maxCached {
		clear(c.launches)
	}
	c.dependsOn = answer.DependsOn
	for i, key := range keys {
		c.launches[key] = launch{answer.Decisions[i], answer.ValidUntil}
	}
}
