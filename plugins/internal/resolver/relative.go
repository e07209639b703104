//go:build linux

package resolver

import (
	"context"
	"slices"
	"time"

	"github.com/miekg/dns"
)

// maxName is the maximum length of a DNS name, not counting the trailing dot.
const maxName = 253

// mayBeJob reports whether a name could be the short form of a job's name, such as db or db.shop.
func (c *container) mayBeJob(name string) bool {
	searched := func(domain string) bool { return domain != "." && dns.IsSubDomain(dns.Fqdn(domain), name) }
	return name != "." && len(name+c.Zone.Domain) <= maxName && !dns.IsSubDomain("arpa.", name) &&
		(dns.CountLabel(name) == 1 || !slices.ContainsFunc(c.usualConfig().Search, searched))
}

func (c *container) relativeLookup(query *dns.Msg) lookup {
	return lookup{name: query.Question[0].Name + c.Zone.Domain + ".", kind: query.Question[0].Qtype, relative: true}
}

// askForJob asks the schedulers for a relative name, and returns their reply. It returns nil if they know no such job.
func (c *container) askForJob(ctx context.Context, query *dns.Msg) *dns.Msg {
	ctx, cancel := context.WithTimeout(ctx, shortPatience)
	defer cancel()
	if m := c.askSchedulers(ctx, c.relativeLookup(query), query); m != nil && exists(m) {
		return withName(m, query)
	}
	return nil
}

// withName renames a reply's answer records to match the name in the task's query.
func withName(m, query *dns.Msg) *dns.Msg {
	for _, r := range m.Answer {
		r.Header().Name = query.Question[0].Name
	}
	m.Ns = nil
	return m
}

// resolveJobFirst prefers a job over another host with the same name, since anybody can register a domain like db.shop. It asks
// the schedulers and the usual servers in parallel, so that a slow reply from one side doesn't hold up the other side for long.
func (c *container) resolveJobFirst(ctx context.Context, protocol string, query *dns.Msg) *dns.Msg {
	ofJob, ofOthers := make(chan *dns.Msg, 1), make(chan *dns.Msg, 1)
	go func() { ofJob <- c.askForJob(ctx, query) }()
	go func() { ofOthers <- c.askServers(ctx, protocol, query) }()
	var usual *dns.Msg
	var impatient <-chan time.Time
	for ofJob != nil || ofOthers != nil {
		select {
		case m := <-ofJob:
			if ofJob = nil; m != nil {
				return m
			}
		case usual = <-ofOthers:
			if ofOthers = nil; usual != nil && exists(usual) && c.stale.get(c.relativeLookup(query)) == nil {
				impatient = time.After(schedulerPatience)
			}
		case <-impatient:
			return usual
		}
	}
	return usual
}

// resolveJobLast resolves a name to a job only if no other host has that name, not even in one of the search domains. Simply
// adding the team's domain to the search domains wouldn't work, because a job could then take priority over such a host.
func (c *container) resolveJobLast(ctx context.Context, protocol string, query *dns.Msg) *dns.Msg {
	name := query.Question[0].Name
	usual := c.askServers(ctx, protocol, query)
	// For a single label, an empty answer doesn't prove that a host exists: top-level domains such as app get one too.
	if usual != nil && (len(usual.Answer) > 0 || exists(usual) && dns.CountLabel(name) > 1) {
		return usual
	}
	m := c.askForJob(context.WithoutCancel(ctx), query)
	if m == nil {
		return usual
	}
	// A client may be trying the bare name only because a search domain's servers failed. So answer with the job's
	// addresses only if it's certain that the name doesn't exist in any search domain.
	for _, domain := range c.usualConfig().Search {
		if domain == "." { // systemd-resolved writes this for "no search domain"
			continue
		}
		reply := c.askServers(ctx, "udp", new(dns.Msg).SetQuestion(dns.Fqdn(name+domain), dns.TypeA))
		if reply == nil || !certain(reply) || len(reply.Answer) > 0 {
			return usual
		}
	}
	return m
}
