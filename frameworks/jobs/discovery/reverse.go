package discovery

import (
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// reverseDomain is the suffix of IPv4 reverse lookups. Tasks' resolvers append the team's domain to it, as they do to short names.
const reverseDomain = ".in-addr.arpa"

// reverse answers a PTR query for the address of a team's container on the "cluster" network. It returns the response code.
func (d *Directory) reverse(m *dns.Msg, dnsName, domain string) int {
	if !d.Store.CaughtUp() {
		return dns.RcodeServerFailure
	}
	parts := strings.Split(strings.TrimSuffix(dnsName, reverseDomain), ".")
	slices.Reverse(parts)
	state, _ := d.Store.State(d.Team)
	found, _ := job.Split(state.InstancesAt(strings.Join(parts, "."), maxRecords), func(i *job.Instance) bool {
		return state.Job(i.Job).TaskOf(i).OnCluster()
	})
	if len(found) == 0 {
		return dns.RcodeNameError
	}
	// Pick the newest instance. After a reboot, a new instance can get the address of an old one that isn't known to have ended yet.
	owner := slices.MaxFunc(found, func(a, b *job.Instance) int { return a.Launched.Compare(b.Launched) })
	m.Answer = []dns.RR{&dns.PTR{Hdr: header(m.Question[0].Name, dns.TypePTR), Ptr: nameOf(state, owner) + "." + d.Team + "." + domain}}
	return dns.RcodeSuccess
}

// nameOf returns a name that resolves back to the instance, because servers verify reverse lookups. It prefers the stable name INDEX.JOB.
func nameOf(state *job.State, i *job.Instance) string {
	j, lasting := state.Job(i.Job), job.MemberDNSName(i.Job, i.Index)
	if j.Spec().Type == job.Service && holderOf(state, j, i.Index) == i && state.JobInDNS(lasting) == nil {
		return lasting
	}
	return job.InstanceDNSName(i)
}
