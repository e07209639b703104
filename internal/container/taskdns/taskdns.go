// Package taskdns is the protocol between the job scheduler and the resolvers of tasks; see isolator.Resolver.
//
// Queries and answers are signed with the team's key (TSIG, RFC 8945). So the scheduler knows who asks, and nobody can
// pose as the scheduler, even by taking its port while it's down.
//
// The package imports only miekg/dns and jobproto.
package taskdns

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"slices"
	"time"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

const (
	// Port is the scheduler's default port.
	Port = 5055
	// SmallDatagram is the size in bytes of the largest answer that isn't fragmented. Resolvers fetch longer answers
	// over TCP, on the same port.
	SmallDatagram = 1232
	// MaxDatagram is the size of the largest answer over UDP, for resolvers that can't use TCP.
	MaxDatagram = 8192
	// MaxServers is how many servers a task can have.
	MaxServers = jobproto.MaxServers
)

// Sign marks a message to be signed with the named key when it's sent. The signature tolerates 18 hours of clock skew.
func Sign(m *dns.Msg, keyName string) {
	m.SetTsig(dns.Fqdn(keyName), dns.HmacSHA256, math.MaxUint16, time.Now().Unix())
}

// Signature returns a message's TSIG record, or nil unless there is exactly one and it comes last. Allowing several
// would be unsafe: package dns verifies the first record, but IsTsig returns the last, which can name any key.
func Signature(m *dns.Msg) *dns.TSIG {
	first := slices.IndexFunc(m.Extra, func(r dns.RR) bool { return r.Header().Rrtype == dns.TypeTSIG })
	if first != len(m.Extra)-1 {
		return nil
	}
	return m.IsTsig()
}

// Keys looks up a key by name, and returns "" if there is none. It implements dns.TsigProvider.
type Keys func(name string) string

// Generate returns a message's signature.
func (k Keys) Generate(message []byte, t *dns.TSIG) ([]byte, error) {
	key := k(t.Hdr.Name)
	if key == "" {
		return nil, dns.ErrSecret
	}
	hash := hmac.New(sha256.New, []byte(key))
	hash.Write(message)
	return hash.Sum(nil), nil
}

// Verify checks a message's signature.
func (k Keys) Verify(message []byte, t *dns.TSIG) error {
	want, err := k.Generate(message, t)
	if got, _ := hex.DecodeString(t.MAC); err == nil && !hmac.Equal(got, want) {
		return dns.ErrSig
	}
	return err
}
