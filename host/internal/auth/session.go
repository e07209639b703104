package auth

import (
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// maxOwnSessions is how many sessions a principal can have. Another one ends its oldest.
	maxOwnSessions = 64
	maxSessions    = 10_000
	// keptSessions is how many sessions a principal can keep when others need room.
	keptSessions = 2
)

// ErrTooManySessions means that nobody else can sign in until a session ends.
var ErrTooManySessions = errors.New("too many people are signed in; try again later")

// Sessions remembers who has signed in, in memory. It is safe for concurrent use.
type Sessions struct {
	lifetime time.Duration
	onEnd    func(hash [sha256.Size]byte)

	mu     sync.Mutex
	byHash map[[sha256.Size]byte]*session // so that the time of a lookup says nothing about IDs
	byName map[string][]*session          // oldest first
}

type session struct {
	hash  [sha256.Size]byte
	who   Principal
	ended chan struct{}
	timer *time.Timer
}

// NewSessions returns Sessions that last for lifetime, unless the principal's credentials expire earlier. When one ends, onEnd gets
// the hash of its ID.
func NewSessions(lifetime time.Duration, onEnd func(hash [sha256.Size]byte)) *Sessions {
	return &Sessions{lifetime: lifetime, onEnd: onEnd, byHash: map[[sha256.Size]byte]*session{}, byName: map[string][]*session{}}
}

// Begin starts a session with a secret ID. It returns the principal as Find will return it.
func (s *Sessions) Begin(id string, who Principal) (Principal, error) {
	if err := checkPrincipal(who); err != nil {
		return Anonymous, err
	}
	if latest := time.Now().Add(s.lifetime); who.Expires.IsZero() || latest.Before(who.Expires) {
		who.Expires = latest
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if own := s.byName[who.Name]; len(own) >= maxOwnSessions {
		s.end(own[0])
	}
	if len(s.byHash) >= maxSessions && !s.makeRoom() {
		return Anonymous, ErrTooManySessions
	}
	ended := make(chan struct{})
	who.Ended, who.Scheduler = ended, false // a scheduler proves itself in each request
	one := &session{sha256.Sum256([]byte(id)), who, ended, time.AfterFunc(time.Until(who.Expires), func() { s.End(id) })}
	s.byHash[one.hash], s.byName[who.Name] = one, append(s.byName[who.Name], one)
	return who, nil
}

// makeRoom ends the oldest session of the principal that has the most, so that a few principals can't lock out all others. It
// returns false if every principal has keptSessions or fewer.
func (s *Sessions) makeRoom() bool {
	var most []*session
	for _, own := range s.byName {
		if len(own) > len(most) {
			most = own
		}
	}
	if len(most) <= keptSessions {
		return false
	}
	s.end(most[0])
	return true
}

// Find returns the principal of a session, unless that has ended.
func (s *Sessions) Find(id string) (Principal, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.byHash[sha256.Sum256([]byte(id))]; one != nil {
		return one.who, true
	}
	return Anonymous, false
}

// End ends a session, if there is one with this ID.
func (s *Sessions) End(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.byHash[sha256.Sum256([]byte(id))]; one != nil {
		s.end(one)
	}
}

func (s *Sessions) end(one *session) {
	one.timer.Stop()
	close(one.ended)
	s.onEnd(one.hash)
	delete(s.byHash, one.hash)
	name := one.who.Name
	if s.byName[name] = slices.DeleteFunc(s.byName[name], func(x *session) bool { return x == one }); len(s.byName[name]) == 0 {
		delete(s.byName, name)
	}
}
