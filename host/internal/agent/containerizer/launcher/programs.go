package launcher

import (
	"sync"
	"time"
)

// programs keeps compiled seccomp profiles, because compiling one takes longer than starting a container.
type programs struct {
	mu  sync.Mutex
	all map[programKey]string
}

// programKey names a compiled profile. The rules depend on the capabilities in the bounding set.
type programKey struct {
	name     string
	modified time.Time
	bounding uint64
}

// maxPrograms limits what tasks can fill the cache with by asking for different capabilities.
const maxPrograms = 64

// get returns a program, and compiles it if that's the first time.
func (p *programs) get(key programKey, compile func() (string, error)) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if program, ok := p.all[key]; ok {
		return program, nil
	}
	program, err := compile()
	if err != nil {
		return "", err
	}
	if p.all == nil || len(p.all) >= maxPrograms {
		p.all = map[programKey]string{}
	}
	p.all[key] = program
	return program, nil
}
