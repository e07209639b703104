// Package taskdns is what the job scheduler and isolator-linux agree on, so that tasks can resolve the names of jobs.
//
// The scheduler puts a Ticket into each task's environment. The agent takes it out, and gives the task a resolver that passes queries for
// the scheduler's domain on to it. Queries and answers are signed with the team's key (TSIG, RFC 8945). So the scheduler knows who asks,
// and nobody else can answer for it, not even with its port while it's down.
//
// The package imports only miekg/dns.
package taskdns

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// Variable is the environment variable that has a Ticket.
	Variable = "MEZZO_DNS"
	// Port is the scheduler's default port.
	Port = 5055
	// SmallDatagram is the size of an answer that needs no fragments, in bytes. Resolvers get longer ones over TCP, from the same port.
	SmallDatagram = 1232
	// MaxDatagram is the size of the largest answer over UDP, for resolvers that can't use TCP.
	MaxDatagram = 8192
	// MaxServers is how many servers a Ticket has at most.
	MaxServers = 7
)

// Ticket says where and how a task can ask for names.
type Ticket struct {
	// Domain is the team's, such as ml.mezzo. It's also the name of the Key.
	Domain  string
	Key     string
	Servers []netip.AddrPort
}

// String returns the value of Variable.
func (t Ticket) String() string {
	fields := []string{t.Domain, t.Key}
	for _, s := range t.Servers {
		fields = append(fields, s.String())
	}
	return strings.Join(fields, " ")
}

var shape = regexp.MustCompile(`^[a-z0-9-]+(\.[a-z0-9_-]+)+ [[:alnum:]]+( \S+)+$`)

// Parse reads the value of Variable, which any tenant can have made up.
func Parse(text string) (t Ticket, ok bool) {
	if len(text) > 1024 || !shape.MatchString(text) {
		return t, false
	}
	fields := strings.Split(text, " ")
	t.Domain, t.Key = fields[0], fields[1]
	for _, field := range fields[2:] {
		s, err := netip.ParseAddrPort(field)
		if err != nil {
			return t, false
		}
		t.Servers = append(t.Servers, s)
	}
	return t, len(t.Servers) <= MaxServers
}

// Sign marks a message to be signed with a key when it's sent. Clocks can be 18 hours apart.
func Sign(m *dns.Msg, keyName string) {
	m.SetTsig(dns.Fqdn(keyName), dns.HmacSHA256, math.MaxUint16, time.Now().Unix())
}

// Signature returns a message's signature, or nil unless it has exactly one, at its end. Package dns verifies the first of several, but
// IsTsig returns the last, which can name any key.
func Signature(m *dns.Msg) *dns.TSIG {
	first := slices.IndexFunc(m.Extra, func(r dns.RR) bool { return r.Header().Rrtype == dns.TypeTSIG })
	if first != len(m.Extra)-1 {
		return nil
	}
	return m.IsTsig()
}

// Keys returns the key with a name, or "". It implements dns.TsigProvider.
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
