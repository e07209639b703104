package core

import (
	"hash/crc32"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// headStart is how long before an agent's maintenance its instances move away.
const headStart = time.Hour

// Agent is a machine of the cluster.
type Agent struct {
	ID, Host, Address string
	// Port is the one in the master's list of agents. It's 0 for an agent that is known only from an offer.
	Port int
	// Attributes include "hostname", and may include "region" and "zone".
	Attributes  map[string]string
	Total, Free Room
	// Pools has the other pools that jobs use, and the reservations with persistent volumes.
	Pools map[Pool]Stock
	// Closed agents take no tasks. From Draining ones, instances also move away.
	Closed, Draining bool
	// Deactivated agents were closed by an operator.
	Deactivated bool
	// Refusal says why the agent refuses new tasks, if it does.
	Refusal string
	// HasPort53 is set if the port of DNS is among its resources, for any role.
	HasPort53 bool

	twin string // see machine
}

// Room is resources that the team can use.
type Room struct {
	amounts amounts
	ports   portSet
	taken   []int // of the ports
	volumes int   // persistent ones
}

var amountNames = [...]string{"cpus", "mem", "disk", "gpus", "ports"}

// gpus is its place in amountNames.
const gpus = 3

// NewRoom returns the room in some resources.
func NewRoom(r resource.Resources) (room Room) {
	for n, name := range amountNames {
		room.amounts[n] = r.Amount(name)
	}
	for x := range r.Flatten().All() {
		if x.Name == "ports" {
			room.ports = newPortSet(x.Ranges)
		}
	}
	room.volumes = r.PersistentVolumes().Len()
	room.amounts[len(amountNames)-1], _ = resource.Whole(room.ports.count()) // ports can always be counted
	return room
}

// need is what a task takes of a Room.
type need struct {
	amounts amounts
	ports   []job.Port
}

func needOf(t *job.Task) *need {
	n, static, ports := &need{ports: t.Ports}, map[int]bool{}, 0
	for _, p := range t.Ports {
		if p.Static == 0 || !static[p.Static] { // TCP and UDP can share a number
			static[p.Static], ports = true, ports+1
		}
	}
	for i, amount := range []float64{t.CPUs, t.Mem, t.Disk + t.PersistentSize(), float64(t.GPUs), float64(ports)} {
		n.amounts[i], _ = resource.ParseScalar(amount) // the task is valid
	}
	return n
}

// lacks returns what is missing for a task, such as "4 cpus", or nothing.
func (r *Room) lacks(n *need) string {
	for i, amount := range n.amounts {
		if r.amounts[i] < amount {
			return amount.String() + " " + amountNames[i]
		}
	}
	for _, p := range n.ports {
		if p.Static != 0 && (slices.Contains(r.taken, p.Static) || !r.ports.has(p.Static)) {
			return "port " + strconv.Itoa(p.Static)
		}
	}
	return ""
}

// take removes what a task needs, and returns its ports. They depend on the ID, so that a port that has just become free,
// and may still get requests, is unlikely to be next.
func (r *Room) take(n *need, id string) (ports []job.BoundPort) {
	for i, amount := range n.amounts {
		r.amounts[i] -= amount
	}
	for _, p := range n.ports {
		if p.Static != 0 {
			r.taken = append(r.taken, p.Static)
		}
	}
	at := uint64(crc32.ChecksumIEEE([]byte(id)))
	for _, p := range n.ports {
		if p.Static == 0 {
			for slices.Contains(r.taken, r.ports.at(at)) {
				at++
			}
			p.Static = r.ports.at(at)
			r.taken = append(r.taken, p.Static)
		}
		ports = append(ports, job.BoundPort{Name: p.Name, Number: p.Static, Protocol: p.Protocol})
	}
	return ports
}

// SetAgents replaces the list of agents.
func (c *Core) SetAgents(agents []*Agent) {
	known, drain, first := c.agents, false, !c.listed
	c.agents, c.listed, c.draining = make(map[string]*Agent, len(agents)), true, false
	for _, a := range agents {
		c.agents[a.ID], c.draining = a, c.draining || a.Draining
		drain = drain || a.Draining != (known[a.ID] != nil && known[a.ID].Draining)
	}
	c.applyRefusals()
	c.findOthers()
	c.noteTwins(agents)
	c.indexMachines(agents)
	c.watchReleased()
	for _, e := range c.find(func(e *entry) bool { return first && !e.Settled }) {
		c.settleOld(e)
	}
	c.touchAll(func(e *entry) bool {
		return drain || e.stalled || e.wanting() || e.spec().Type == job.System || e.spec().Rebalance
	})
}

// notice announces that an agent will be unavailable.
type notice struct {
	// offer is the inverse offer to accept when the agent is empty.
	offer      string
	start, end time.Time
	near       bool
}

// Announce notes an inverse offer. The end can be zero.
func (c *Core) Announce(offer, agent string, start, end time.Time) {
	c.notices[agent] = &notice{offer, start, end, c.notices[agent] != nil && c.notices[agent].near}
}

// Retract notes that an inverse offer was rescinded.
func (c *Core) Retract(offer string) {
	c.retractDrain(offer)
	for _, n := range c.notices {
		if n.offer == offer {
			n.end = c.now
		}
	}
}

// watchNotices starts to empty agents, and reports when that is done.
func (c *Core) watchNotices() {
	if len(c.notices) == 0 {
		return
	}
	changed, used := false, map[string]bool{}
	for _, i := range c.instances {
		used[i.Agent] = true
	}
	for agent, n := range c.notices {
		near, over := !c.now.Before(n.start.Add(-headStart)), !n.end.IsZero() && !c.now.Before(n.end)
		changed, n.near = changed || over || near != n.near, near
		switch {
		case over:
			delete(c.notices, agent)
			continue
		case !near:
			c.out.Wake = earlier(c.out.Wake, n.start.Add(-headStart))
		case n.offer != "" && !used[agent]:
			// Nothing says when an accepted offer no longer holds. Offers of the agent renew the notice while it does.
			c.out.Vacated, n.offer, n.end = append(c.out.Vacated, n.offer), "", earlier(n.end, c.now.Add(patience))
		}
		c.out.Wake = earlier(c.out.Wake, n.end)
	}
	slices.Sort(c.out.Vacated)
	c.touchAll(func(*entry) bool { return changed })
}

func (c *Core) leaving(agent string) bool {
	if !c.draining && len(c.notices) == 0 { // each review asks this for every instance
		return false
	}
	a, n := c.agents[agent], c.notices[agent]
	return a != nil && a.Draining || n != nil && n.near
}

func (c *Core) usable(agent string) bool {
	a := c.agents[agent]
	return a != nil && !a.Closed && a.Refusal == "" && !c.leaving(agent)
}

// vacancies returns what is free on each agent, as if it were offered.
func (c *Core) vacancies() (sites []*site) {
	for _, a := range sorted(c.agents) {
		sites = append(sites, &site{agent: a, room: a.Free, stock: a.Pools})
	}
	return sites
}
