package taskdns

import (
	"slices"

	"github.com/miekg/dns"
)

// Option is an EDNS option of this protocol. Options are covered by the signature.
type Option uint16

// The options. Their codes are from the range for local use.
const (
	// Asker holds the ID of the querying task. The answer depends on that task's network and machine.
	Asker Option = dns.EDNS0LOCALSTART + iota
	// Relative says that the task has asked for the name without the team's domain.
	Relative
	// Lasting marks a reply that the resolver may serve from its cache while no scheduler answers.
	Lasting
	// Follow asks for the Roster of each job in the answer, to be sent in the additional section.
	Follow
	// Watch is a long poll for a job's whole Roster. Its value is "TAG TEAM JOB", where TAG is the Tag of the resolver's
	// current roster. The scheduler replies when the tag changes. If nothing changes within Hold, it sends an empty reply.
	Watch
)

// RemoteTTL is a special TTL in replies to queries that have the Asker option. It marks the address of a container on another
// machine, on a network that may not span machines. The resolver must check whether its own machine uses that address for
// something else. The mark is a TTL, not an EDNS option, because a TTL takes no extra space and survives truncation.
const RemoteTTL = 0

// Add adds the option to a message, if the message uses EDNS.
func (o Option) Add(m *dns.Msg, value string) {
	if options := m.IsEdns0(); options != nil {
		options.Option = append(options.Option, &dns.EDNS0_LOCAL{Code: uint16(o), Data: []byte(value)})
	}
}

// In returns the option's value in a message.
func (o Option) In(m *dns.Msg) (value string, found bool) {
	options := m.IsEdns0()
	if options == nil {
		return "", false
	}
	if n := slices.IndexFunc(options.Option, func(e dns.EDNS0) bool { return e.Option() == uint16(o) }); n >= 0 {
		if local, ok := options.Option[n].(*dns.EDNS0_LOCAL); ok {
			return string(local.Data), true
		}
	}
	return "", false
}
