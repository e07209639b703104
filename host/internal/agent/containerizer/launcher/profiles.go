package launcher

import (
	"sync"
	"time"
)

// profiles keeps seccomp profiles as JSON, because making that takes longer than starting a container.
type profiles struct {
	mu  sync.Mutex
	all map[profileKey]string
}

// profileKey names a profile. The rules depend on the capabilities in the bounding set.
type profileKey struct {
	name     string
	modified time.Time
	bounding uint64
}

// maxProfiles limits what tasks can fill the cache with by asking for different capabilities.
const maxProfiles = 64

// get returns a profile, and reads it if that's the first time.
func (p *profiles) get(key profileKey, read func() (string, error)) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if profile, ok := p.all[key]; ok {
		return profile, nil
	}
	profile, err := read()
	if err != nil {
		return "", err
	}
	if p.all == nil || len(p.all) >= maxProfiles {
		p.all = map[profileKey]string{}
	}
	p.all[key] = profile
	return profile, nil
}
