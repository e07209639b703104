//go:build linux

package resolver

import "github.com/miekg/dns"

// mayBeContainer reports whether q is a reverse lookup for an address that could belong to one of the team's
// containers. Only the schedulers know for sure.
func (c *container) mayBeContainer(q dns.Question) bool {
	return c.JobsFirst && q.Qtype == dns.TypePTR && dns.IsSubDomain("in-addr.arpa.", q.Name) && len(q.Name+c.Zone.Domain) <= maxName
}
