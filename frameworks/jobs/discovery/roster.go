package discovery

import (
	"cmp"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/miekg/dns"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
)

const (
	// maxHeld is how many of a team's queries wait for rosters to change. Each takes about 10 KB. Further ones are answered at once.
	maxHeld = 8192
	// settleTime lets the changes of a busy team add up before a waiting query looks at them.
	settleTime = 50 * time.Millisecond
)

// rosters has what a Directory keeps for the resolvers that watch its jobs. The zero value is ready.
type rosters struct {
	// held counts the waiting queries that the team has sent.
	held atomic.Int64

	mu    sync.Mutex
	state weak.Pointer[job.State]
	byJob map[string]taggedRoster
}

// taggedRoster has no record if the job is too large.
type taggedRoster struct {
	record *dns.NULL
	tag    string
}

// addOrigins tells a resolver which instances an answer's addresses belong to, so that it can redirect them when those instances end.
func (d *Directory) addOrigins(m *dns.Msg, endpoints []Endpoint, dnsName string, from asker) {
	if !from.follows || from.view != Inside || len(m.Answer) == 0 {
		return
	}
	state, _ := d.Store.State(d.Team)
	scope, self := from.scopeOf(state, dnsName), state.InstanceOfTask(from.task)
	byJob := map[string][]taskdns.Member{}
	for _, e := range endpoints {
		i := state.InstanceOfTask(e.Instance)
		if i == nil || i == self || i.IP != e.Address {
			continue
		}
		if member, ok := memberOf(state.Job(i.Job), i); ok {
			byJob[i.Job] = append(byJob[i.Job], member)
		}
	}
	for name, members := range byJob {
		origin := taskdns.Roster{Service: taskdns.Service{Team: d.Team, Job: name}, Scope: scope, Members: members}
		if kind := state.Job(name).Spec().Type; kind != job.Service && kind != job.System {
			origin.Scope = taskdns.Nobody
		}
		m.Extra = append(m.Extra, origin.Record())
	}
}

// scopeOf returns who may take over the addresses of a name. Only a job's own name and its aliases stand for any of its instances.
func (a asker) scopeOf(state *job.State, dnsName string) taskdns.Scope {
	switch {
	case len(a.findInGroup(state, dnsName)) > 0 || len(a.findAll(state, dnsName)) > 0:
		return taskdns.AnyIndex
	case likeInstance.MatchString(dnsName):
		return taskdns.Nobody
	}
	return taskdns.SameIndex
}

// memberOf reports false for an instance without an address on the network cluster.
func memberOf(j *job.Job, i *job.Instance) (taskdns.Member, bool) {
	address, _ := netip.ParseAddr(i.IP)
	checksum := crc32.ChecksumIEEE([]byte(i.ID))
	member := taskdns.Member{Address: address, Instance: checksum, Index: uint32(i.Index)} //nolint:gosec // it's small
	return member, address.Is4() && j.TaskOf(i).OnCluster()
}

// watch answers a query with taskdns.Watch, whose value is request. It waits until the roster differs from the resolver's copy.
func (v taskView) watch(query *dns.Msg, request string) *dns.Msg {
	m := new(dns.Msg).SetRcode(query, dns.RcodeRefused)
	known, service, _ := strings.Cut(request, " ")
	teamName, name, _ := strings.Cut(service, " ")
	team := cmp.Or(v.Teams[teamName], v.Public.find(teamName), v.exposing(teamName, job.DNSName(name), asker{}))
	if team == nil || !team.Store.CaughtUp() {
		return m
	}
	hold := taskdns.Hold
	if v.own.rosters.held.Add(1) > maxHeld {
		hold = 0
	}
	defer v.own.rosters.held.Add(-1)
	roster := team.awaitRoster(name, known, hold)
	switch leader, self := team.Store.Leader(); {
	case leader == "" && !self: // this scheduler may be cut off, so the resolver should ask another
	case roster.tag == known:
		m.Rcode = dns.RcodeSuccess
	case roster.record != nil:
		m.Rcode, m.Answer = dns.RcodeSuccess, []dns.RR{dns.Copy(roster.record)}
	}
	return m
}

// awaitRoster returns a job's roster as soon as it has another tag than known, or after hold.
func (d *Directory) awaitRoster(name, known string, hold time.Duration) taggedRoster {
	for timeout := time.After(hold); ; {
		_, changed := d.Store.State(d.Team)
		roster := d.roster(name)
		if roster.tag != known {
			return roster
		}
		select {
		case <-changed:
			time.Sleep(settleTime)
		case <-timeout:
			return roster
		}
	}
}

// roster builds a job's roster once for each state, however many resolvers wait for it. A missing job has an empty one.
func (d *Directory) roster(name string) taggedRoster {
	r := &d.rosters
	r.mu.Lock()
	defer r.mu.Unlock()
	state, _ := d.Store.State(d.Team)
	if state != r.state.Value() {
		r.state, r.byJob = weak.Make(state), map[string]taggedRoster{}
	}
	if roster, found := r.byJob[name]; found {
		return roster
	}
	roster := taggedRoster{tag: "too-large"}
	if members := membersOf(state, name); len(members) <= taskdns.MaxMembers {
		roster.record = taskdns.Roster{Service: taskdns.Service{Team: d.Team, Job: name}, Members: members}.Record()
		roster.tag = taskdns.Tag(roster.record)
	}
	if j := state.Job(name); j != nil {
		r.byJob[j.Name] = roster
	}
	return roster
}

func membersOf(state *job.State, name string) (members []taskdns.Member) {
	instances := state.Instances(name)
	ready := map[*job.Instance]bool{}
	for _, i := range listed(slices.Values(instances), -1) {
		ready[i] = true
	}
	for _, i := range instances {
		member, ok := memberOf(state.Job(name), i)
		switch {
		case !ok:
			continue
		case ready[i]:
			member.State = taskdns.Ready
		case !job.Live(i) || i.Phase == job.Unreachable || i.WasReady && i.Unmet&job.Reachable != 0:
			member.State = taskdns.Leaving
		}
		members = append(members, member)
	}
	return members
}
