package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// claim says where one of a job's named volumes lets a new instance run.
type claim struct {
	job.Volume

	job string
	// alone is set if the new instances can't write to the volume together. With reserve, they don't even take turns.
	alone, reserve bool
	// blockers has an instance that writes to the volume, by its machine. The zero machine stands for all.
	blockers map[machine]*job.Instance
	// homes has the machine of each index, and owners the reverse.
	homes  map[int]machine
	owners map[machine]int
	// found has the machines where other jobs have a local volume of this name, with one of those jobs. New indexes go there.
	found map[machine]string
}

// claimsOf returns the claims of a version's next instances. With vacated, they are as if the job had no instances but its peers.
func (c *Core) claimsOf(v *job.Version, peers []*job.Instance, vacated bool) (all []*claim) {
	s, staying := &v.Spec, map[*job.Instance]bool{}
	if !s.Task.HasVolume(named) {
		return nil
	}
	for _, i := range peers {
		staying[i] = true
	}
	for _, volume := range s.Task.Volumes {
		if !named(volume) {
			continue
		}
		cl := &claim{Volume: volume, job: s.Name, alone: volume.Exclusive() && !v.Shares().Peers, blockers: map[machine]*job.Instance{}}
		cl.reserve, all = cl.alone && s.Type == job.Service, append(all, cl)
		if volume.Local() && s.Type != job.System {
			c.findHomes(cl, s)
		}
		if !volume.Written() {
			continue
		}
		c.budget -= len(c.writers[idOf(volume)]) / looksPerChange
		for i, w := range c.writers[idOf(volume)] {
			own := i.Job == s.Name
			if (!own || !vacated || staying[i]) && !w.admits(writer{v.Shares(), volume.Shared}, own, live(i) && (!own || staying[i])) {
				cl.block(c.locate(i.Home()), i)
			}
		}
		if e := c.jobs[s.Name]; e != nil && len(e.strangers) > 0 && volume.Exclusive() {
			cl.blockers[machine{}] = &job.Instance{ID: e.strangers[0], Phase: job.Killing}
		}
	}
	return all
}

func (cl *claim) block(m machine, i *job.Instance) {
	if !cl.Local() {
		m = machine{}
	}
	if known := cl.blockers[m]; known == nil || i.ID < known.ID {
		cl.blockers[m] = i
	}
}

func (c *Core) findHomes(cl *claim, s *job.Spec) {
	cl.homes, cl.owners, cl.found = map[int]machine{}, map[machine]int{}, map[machine]string{}
	for index, h := range c.homes[cl.Name][s.Name] {
		if h != (job.Home{}) {
			cl.homes[index], cl.owners[c.locate(h)] = c.locate(h), index
		}
	}
	rules := c.rulesOf(s)
	byName := slices.DeleteFunc(slices.Clone(rules), func(r rule) bool { return r.Attribute != "hostname" })
	for _, name := range slices.Sorted(maps.Keys(c.homes[cl.Name])) {
		c.budget -= len(c.homes[cl.Name][name]) * len(rules) / looksPerChange
		for _, h := range c.homes[cl.Name][name] {
			m := c.locate(h)
			if _, owned := cl.owners[m]; name == s.Name || h == (job.Home{}) || owned && cl.reserve {
				continue
			}
			// Of an agent that is away, only the name is known.
			if a := c.machines[m]; a != nil && mismatch(rules, a) == "" || a == nil && mismatch(byName, &Agent{Attributes: map[string]string{"hostname": m.host}}) == "" {
				cl.found[m] = name
			}
		}
	}
}

// pins returns the machines of which an index must get one, or nil if it can go anywhere.
func (cl *claim) pins(index int) []machine {
	if m, known := cl.homes[index]; known {
		return []machine{m}
	}
	return slices.SortedFunc(maps.Keys(cl.found), func(a, b machine) int {
		return cmp.Or(cmp.Compare(a.host, b.host), a.port-b.port, cmp.Compare(a.twin, b.twin))
	})
}

func (cl *claim) blocker(m machine) *job.Instance {
	return cmp.Or(cl.blockers[machine{}], cl.blockers[m])
}

// allows reports whether an index would find the right data on a machine.
func (cl *claim) allows(index int, m machine) bool {
	if home, known := cl.homes[index]; known {
		return m == home
	}
	_, owned := cl.owners[m]
	return (!owned || !cl.reserve) && (len(cl.found) == 0 || cl.found[m] != "")
}

// take notes a new instance.
func (cl *claim) take(i *job.Instance, m machine) {
	if cl.alone {
		cl.block(m, i)
	}
	if cl.homes != nil {
		cl.homes[i.Index], cl.owners[m] = m, i.Index
	}
	if cl.reserve {
		delete(cl.found, m)
	}
}

// inUse says what a new instance can do about a blocker.
func (cl *claim) inUse(i *job.Instance) string {
	switch {
	case unreachable(i):
		return waitingFor(i)
	case !live(i):
		return fmt.Sprintf("waiting for %s to end, because it writes to the volume %.100q", i.ID, cl.Name)
	}
	return fmt.Sprintf("%s writes to the volume %.100q; if several instances may do that, set shared = true in all its volume blocks", i.ID, cl.Name)
}

// pinsOf returns the first claim that limits where an index can go, and its machines.
func (p *placer) pinsOf(index int) (*claim, []machine) {
	for _, cl := range p.claims {
		if pins := cl.pins(index); pins != nil {
			return cl, pins
		}
	}
	return nil, nil
}

// bestFor returns where the instance with an index should go, or nil.
func (p *placer) bestFor(index int) *candidate {
	if at, why := p.atHome(index); at != nil || why != "" {
		if at == nil || slices.ContainsFunc(p.claims, func(cl *claim) bool { return cl.blocker(at.agent.machine()) != nil }) {
			return nil
		}
		return at
	}
	homed := slices.ContainsFunc(p.claims, func(cl *claim) bool { _, known := cl.homes[index]; return known })
	if p.exhausted && !homed {
		return nil
	}
	among := p.candidates
	if _, pins := p.pinsOf(index); pins != nil {
		among = nil
		for _, m := range pins {
			among = append(among, p.byMachine[m]...)
		}
	}
	best := p.bestOf(among, func(at *candidate) bool {
		m := at.agent.machine()
		return !slices.ContainsFunc(p.claims, func(cl *claim) bool { return cl.blocker(m) != nil || !cl.allows(index, m) })
	})
	p.exhausted = p.exhausted || best == nil && !homed
	return best
}

// explainFor says why bestFor has returned nil.
func (p *placer) explainFor(index int) string {
	if !p.listed {
		return unlisted
	}
	if _, why := p.atHome(index); why != "" {
		return why
	}
	pinned, pins := p.pinsOf(index)
	m := cmp.Or(pins...)
	for _, cl := range p.claims {
		if i := cl.blocker(m); i != nil && cl.allows(index, m) || cl.blockers[machine{}] != nil {
			return cl.inUse(i)
		}
	}
	if pinned == nil {
		return p.explain()
	}
	owner, why := pinned.found[m], cmp.Or(p.rejected[m], "that is away")
	if _, own := pinned.homes[index]; own {
		owner = pinned.job
	}
	for _, at := range p.byMachine[m] {
		why = cmp.Or(p.obstacle(at, func(cl *claim) bool { return !cl.allows(index, m) }), why)
	}
	return fmt.Sprintf("instance %d needs its local volume %.100q on %.200s, an agent %.200s; to give up that data and start elsewhere, run: mezzo job abandon %s %.200s",
		index, pinned.Name, m.host, why, owner, m.host)
}
