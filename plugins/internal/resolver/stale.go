//go:build linux

package resolver

import (
	"sync"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

// maxStale is how many replies are cached for each container. Each reply has up to taskdns.SmallDatagram bytes.
const maxStale = 256

// staleReplies caches the schedulers' latest replies to a container, to serve while no scheduler answers (RFC 8767).
// The zero value is ready.
type staleReplies struct {
	mu     sync.Mutex
	packed map[lookup][]byte
}

// note caches a scheduler's reply if the reply is marked taskdns.Lasting. Any other definite reply clears the cached one.
func (s *staleReplies) note(l lookup, m *dns.Msg) {
	if !certain(m) {
		return
	}
	var packed []byte
	if _, lasting := taskdns.Lasting.In(m); lasting && exists(m) && (l.kind == dns.TypeA || l.kind == dns.TypeAAAA) {
		short := &dns.Msg{Answer: m.Answer}
		short.Truncate(taskdns.SmallDatagram)
		short.Truncated = false  // a subset of the addresses is good enough
		packed, _ = short.Pack() // can't fail: the records were just unpacked
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.packed, l); packed == nil {
		return
	}
	if s.packed == nil {
		s.packed = map[lookup][]byte{}
	}
	for other := range s.packed {
		if len(s.packed) < maxStale {
			break
		}
		delete(s.packed, other)
	}
	s.packed[l] = packed
}

func (s *staleReplies) get(l lookup) *dns.Msg {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := new(dns.Msg)
	if packed := s.packed[l]; packed == nil || m.Unpack(packed) != nil {
		return nil
	}
	return m
}
