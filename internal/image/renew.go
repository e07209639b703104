package image

import "time"

// descriptionVersion is the version of a cached image's description. Increment it when agents start to cache more of an
// image's configuration. Version 0 lacks Volumes, StopSignal, HealthCheck and ArgsEscaped.
const descriptionVersion = 1

func (i *Image) outdated() bool { return i.Version < descriptionVersion }

// Renewal returns a request that refreshes a cached image's description, and whether a refresh is needed. The request
// downloads no layers, and keeps the cached digest even if the tag has moved.
func (s *Store) Renewal(r Request, cached *Image) (Request, bool) {
	if r.Brief || r.Appc != nil || !cached.outdated() {
		return r, false
	}
	key := r.key()
	r.digest = cached.Digest
	s.mu.Lock()
	defer s.mu.Unlock()
	return r, time.Now().After(s.postponed[key])
}

// Postpone records that a renewal has failed, so that later launches don't all wait for a registry that is down.
func (s *Store) Postpone(r Request) {
	key := r.key()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.postponed[key] = time.Now().Add(time.Hour)
}
