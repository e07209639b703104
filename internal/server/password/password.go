// Package password keeps a cache of accepted credentials from undoing the limit on guesses. A cache answers a right guess without
// asking whoever counts the wrong ones. The package imports only the standard library and an LRU cache.
package password

import (
	"crypto/sha256"
	"net/http"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

// Long is the length, in bytes, at which a random secret becomes too long to guess.
const Long = 24

// doubtTime is how long a password isn't taken from a cache after a guess. It matches the longest wait between guesses.
const doubtTime = time.Minute

// Guard decides whether a cache may answer. It's safe for concurrent use.
type Guard struct {
	mu       sync.Mutex
	accepted *lru.Cache[account, *record]
}

type account struct {
	scope string
	name  [sha256.Size]byte
}

type record struct {
	password [sha256.Size]byte
	guessed  time.Time // when a different password was last sent
}

// NewGuard returns the Guard for a cache with size entries.
func NewGuard(size int) *Guard {
	accepted, _ := lru.New[account, *record](max(size, 1)) // the size is valid
	return &Guard{accepted: accepted}
}

// Accepted must be called when credentials are cached. authorization is the header's value. scope identifies the clients that share
// the cache's entry.
func (g *Guard) Accepted(scope, authorization string) {
	who, password, ok := guessable(scope, authorization)
	if !ok {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if r, known := g.accepted.Get(who); known {
		r.password = password
	} else {
		g.accepted.Add(who, &record{password: password})
	}
}

// Allows must be called before each lookup in the cache. It returns false for a short password if a different one was recently sent for the same name.
func (g *Guard) Allows(scope, authorization string) bool {
	who, password, ok := guessable(scope, authorization)
	if !ok {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	r, known := g.accepted.Get(who)
	if known && r.password != password {
		r.guessed = time.Now()
	}
	return known && time.Since(r.guessed) >= doubtTime
}

// guessable returns the account and the password's hash, if the credentials have the Basic scheme and a short password.
func guessable(scope, authorization string) (_ account, password [sha256.Size]byte, ok bool) {
	name, secret, basic := (&http.Request{Header: http.Header{"Authorization": {authorization}}}).BasicAuth()
	if !basic || len(secret) >= Long {
		return account{}, password, false
	}
	return account{scope, sha256.Sum256([]byte(name))}, sha256.Sum256([]byte(secret)), true
}
