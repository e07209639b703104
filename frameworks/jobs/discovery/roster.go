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
	// maxHeld limits how many long polls for rosters a team can have open. Each takes about 10 KB. Further polls are answered at once.
	maxHeld = 8192
	// settleTime is how long a waiting query sleeps after a change, so that it checks a busy team's changes in batches.
	settleTime = 50 * time.Millisecond
)

// rosters caches each job's roster (the list of its instances) for the resolvers that watch the job. The zero value is ready to use.
type rosters struct {
	held atomic.Int64

	mu    sync.Mutex
	state weak.Pointer[job.State]
	byJob map[string]taggedRoster
}

// taggedRoster is a roster's DNS record and its version tag. record is nil if the job is too large.
type taggedRoster struct {
	record *dns.NULL
	tag    string
}

// addOrigins adds records that say which instance owns each address, so that the resolver can redirect traffic when an instance ends.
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

// scopeOf returns which instances may take over a name's traffic when an instance ends. For a job's name or alias, any instance may.
func (a asker) scopeOf(state *job.State, dnsName string) taskdns.Scope {
	switch {
	case len(a.findInGroup(state, dnsName)) > 0 || len(a.findAll(state, dnsName)) > 0:
		return taskdns.AnyIndex
	case likeInstance.MatchString(dnsName):
		return taskdns.Nobody
	}
	return taskdns.SameIndex
}

// memberOf returns an instance's roster entry, and false if the instance has no address on the "cluster" network.
func memberOf(j *job.Job, i *job.Instance) (taskdns.Member, bool) {
	address, _ := netip.ParseAddr(i.IP)
	checksum := crc32.ChecksumIEEE([]byte(i.ID))
	member := taskdns.Member{Address: address, Instance: checksum, Index: uint32(i.Index)} //nolint:gosec // an index fits in 32 bits
	return member, address.Is4() && j.TaskOf(i).OnCluster()
}

// watch answers a long poll for a roster, and waits until the roster differs from the resolver's copy. The request
// argument is the value of the query's taskdns.Watch option.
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

// awaitRoster waits until a job's roster has a tag other than the known tag, or until the hold time is up. Then it returns the roster.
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

// roster returns a job's roster, which is empty if the job doesn't exist. It caches the result, because many resolvers may ask for it.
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
