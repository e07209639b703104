package agentapi

import (
	"sync"
	"time"
)

// owners looks up the names of users and groups, and caches them.
type owners struct {
	mu    *sync.Mutex
	names map[string]string
	// waited is how long lookups have taken. Each listing has its own copy.
	waited time.Duration
}

// file is what a listing shows about a file besides its name, size and time.
type file struct {
	mode     uint32
	nlink    int32
	uid, gid string
}
