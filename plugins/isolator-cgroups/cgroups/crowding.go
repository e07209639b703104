//go:build linux

package cgroups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The containers' limits on processes can add up to more than they can have together, mostly because of leastPids. So one tenant with
// many small tasks could leave none for others. The kernel can't take processes away, so we end containers before that happens.

// crowdingInterval is how often the processes of all containers are counted. That reads two files.
const crowdingInterval = 250 * time.Millisecond

// member is a container that is being watched.
type member struct {
	group   group
	tenant  string
	atStart int64                    // how many bytes of memory it requested at its start
	evicted chan isolator.Limitation // has room for the only value
}

// enroll counts a container toward its tenant until drop is called.
func (i *Isolator) enroll(g group, h handle) *member {
	m := &member{group: g, tenant: h.Tenant, atStart: h.Memory, evicted: make(chan isolator.Limitation, 1)}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.members[g.parent()] == nil {
		i.members[g.parent()] = map[*member]bool{}
		go i.guard(group{root: g.root, instance: g.instance})
	}
	i.members[g.parent()][m] = true
	return m
}

// guard keeps the containers in a cgroup from running out of processes and memory. It returns when none are left.
func (i *Isolator) guard(parent group) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go i.preventShortage(ctx, parent)
	i.preventCrowding(parent.parent())
}

func (i *Isolator) drop(m *member) {
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.members[m.group.parent()], m)
}

// evict has the agent end a container. Only the first reason counts.
func (i *Isolator) evict(m *member, why isolator.Limitation) {
	i.drop(m)
	select {
	case m.evicted <- why:
	default:
	}
}

// preventCrowding makes room whenever the containers in a cgroup have three quarters of its processes. It returns when none are left.
func (i *Isolator) preventCrowding(parent string) {
	for folder := i.hierarchy.pids(parent); i.hasMembers(parent); time.Sleep(crowdingInterval) {
		limit, used := count(folder, "pids.max"), count(folder, "pids.current")
		if lacking := used - limit/4*3; limit > 0 && lacking > 0 {
			i.makeRoom(parent, limit, lacking)
		}
	}
}

// hasMembers forgets a cgroup that has none.
func (i *Isolator) hasMembers(parent string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(i.members[parent]) == 0 {
		delete(i.members, parent)
		return false
	}
	return true
}

// count returns 0 if the file has no number.
func count(folder, name string) int64 {
	if n := number(folder, name); n != nil {
		return int64(*n) //nolint:gosec // the kernel counts in signed numbers
	}
	return 0
}

// makeRoom ends the largest containers of tenants that are over their share by more than a quarter of the limit. Unless strict_pids
// is set, a tenant that is alone only has to leave a sixteenth, so that another one's first task can start.
func (i *Isolator) makeRoom(parent string, limit, lacking int64) {
	type counted struct {
		*member
		share, used int64
	}
	var all []counted
	i.mu.Lock()
	for m := range i.members[parent] {
		all = append(all, counted{member: m})
	}
	i.mu.Unlock()
	excess := map[string]int64{}
	for n, c := range all {
		all[n].share = shareOf(limit, i.requested(c.member), i.machine)
		all[n].used = count(i.hierarchy.pids(i.hierarchy.place(c.group)), "pids.current")
		excess[c.tenant] += all[n].used - all[n].share
	}
	if len(excess) < 2 && !i.config.StrictPids {
		lacking -= limit * 3 / 16
	}
	slices.SortFunc(all, func(a, b counted) int { return cmp.Compare(b.used-b.share, a.used-a.share) })
	for _, c := range all {
		if lacking <= 0 || c.tenant == "" || excess[c.tenant] <= limit/4 { // an earlier release didn't note the tenant
			continue
		}
		i.evict(c.member, isolator.Limitation{Reason: isolator.LimitationOther, Message: fmt.Sprintf(
			"Process limit exceeded: the agent is running out of processes and threads, and the tasks of %s have %d more than their share. "+
				"This one has %d. Request more memory, or raise kernel.pid_max on the agent", c.tenant, excess[c.tenant], c.used)})
		excess[c.tenant], lacking = excess[c.tenant]-(c.used-c.share), lacking-c.used
	}
}
