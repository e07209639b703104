package core

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// maxLaunches is how many tasks go into one offer. That many of the largest tasks fit into a call.
const maxLaunches = 50

// maxLaunchedPorts closes an offer earlier if the tasks have many ports. Each port takes room in several parts of a task.
const maxLaunchedPorts = 2000

// maxLaunched limits the size of the tasks that the master doesn't have yet: those for the offers at hand, and earlier ones that wait to be
// sent. Each has a copy of its job.
const maxLaunched = 16 << 20

// Offer is an offer of the agent's Free resources.
type Offer struct {
	ID    string
	Agent Agent
	// The agent is unavailable from Start until End. Either can be zero.
	Start, End time.Time
}

// Answer accepts an offer, or declines it if it has nothing to launch or release.
type Answer struct {
	Offer    string
	Launches []Launch
	// Release has reservations to give back, with their volumes.
	Release []Pool
	// Again asks for a declined offer to be repeated at once.
	Again bool
}

// Launch is a new instance.
type Launch struct {
	Instance job.Instance
	Version  *job.Version
	// Size is about how many bytes the task's copy of the version takes.
	Size int
	// Pool is where the resources come from, except for those that the instance has reserved.
	Pool Pool
	// Peers has all instances of a gang, by index.
	Peers []job.Instance
	// HasPort53 is that of the agent.
	HasPort53 bool
}

// site is room on an agent.
type site struct {
	Answer

	agent *Agent
	room  Room
	// ports counts those of the launches.
	ports int
	// stock has the other pools, and rooms what is left of those that were looked at.
	stock map[Pool]Stock
	rooms map[Pool]*Room
}

// demand is instances that are missing.
type demand struct {
	version *job.Version
	indexes []int
	// peers are the instances that count for constraints and spread.
	peers []*job.Instance
	// present has instances that count for max_per in a trial, besides the peers.
	present []*job.Instance
	// suspects ranks the agents where the job has just failed; see entry.suspects. Offers of those above tolerated are passed over.
	suspects  map[string]int
	tolerated int
	// hopeless is set for a gang that can never start, and gathers for one that lacks only offers.
	hopeless, gathers bool
}

func (e *entry) wanting() bool {
	return slices.ContainsFunc(e.demands, func(d *demand) bool { return len(d.indexes) > 0 })
}

// demand notes missing instances, and why they are missing.
func (c *Core) demand(e *entry, d *demand) {
	d.suspects, d.tolerated = e.suspects(d.version, c.now), math.MaxInt
	switch {
	case len(d.indexes) == 0:
	case e.unrendered(d.version) != "":
		e.Waiting = e.unrendered(d.version)
	case !c.due(e, e.NotBefore):
		e.Waiting = "pausing after repeated failures: " + e.LastFailure.Message
	case d.version.Spec.Gang:
		e.demands, e.Waiting = append(e.demands, d), c.judgeGang(e, d)
		e.Queued = !d.hopeless
	case len(d.suspects) == 0 && c.flowing(e, &d.version.Spec):
		e.demands, e.Queued = append(e.demands, d), true
	default:
		e.demands, e.Queued = append(e.demands, d), e.spec().Type == job.Batch || e.spec().Queues()
		p, different := c.placerOf(e, d, c.vacancies()), d.indexes
		if len(p.claims) == 0 && p.residences == nil {
			different = different[:1] // without volumes, all fit in the same places
		}
		if slices.ContainsFunc(different, func(index int) bool { return p.bestFor(index) != nil }) {
			e.Waiting = job.WaitingForOffers
			c.awaitBetter(e, d, p.bestFor(d.indexes[0]))
			c.explainQueue(e, d, p)
		} else if !e.stalled || e.Waiting == "" {
			e.Waiting = p.explainFor(d.indexes[0])
		}
	}
}

// Offered notes an offer. It's never kept for later.
func (c *Core) Offered(o Offer) {
	a := o.Agent
	a.Total, a.Pools = a.Free, nil
	if known := c.agents[a.ID]; known != nil {
		a.Total, a.Free, a.Pools, a.Port, a.twin = known.Total, known.Free, known.Pools, known.Port, known.twin
		a.HasPort53 = a.HasPort53 || known.HasPort53
	}
	a.Refusal = c.refusals[a.ID].reason
	c.agents[a.ID], c.draining = &a, c.draining || a.Draining
	if n := c.notices[a.ID]; !o.Start.IsZero() && (n == nil || n.offer == "") {
		c.Announce("", a.ID, o.Start, earlier(o.End, c.now.Add(patience)))
	} else if n != nil && n.offer == "" {
		n.end = c.now
	}
	c.offers = append(c.offers, &site{Answer: Answer{Offer: o.ID}, agent: &a, room: o.Agent.Free, stock: o.Agent.Pools})
}

// SetUnsent notes the size of the earlier launches that the master hasn't taken yet.
func (c *Core) SetUnsent(size int) { c.unsent = size }

// Rescinded forgets an offer. If it has launches already, the next step answers it, and the master will report them as dropped.
// It returns whether there will be such an answer.
func (c *Core) Rescinded(offer string) (answered bool) {
	c.held = slices.DeleteFunc(c.held, func(s *site) bool { return s.Offer == offer })
	if n := slices.IndexFunc(c.offers, func(s *site) bool { return s.Offer == offer }); n >= 0 {
		if s := c.offers[n]; len(s.Launches) > 0 {
			c.answer(s)
		}
		c.offers = slices.Delete(c.offers, n, n+1)
	}
	return slices.ContainsFunc(c.out.Answers, func(a Answer) bool { return a.Offer == offer })
}

// useOffers lets each job choose from the offers, and then answers them. That can take several steps. An offer can be accepted
// only once, so answering in between would cost a round trip for each step.
func (c *Core) useOffers() {
	// In a large cluster, reviewing the queue takes many steps. Launches must go on meanwhile.
	replanned := c.replan && (len(c.queue) == 0 || c.now.Sub(c.planned) >= time.Second)
	if replanned {
		c.planQueue()
	}
	if replanned || c.replan {
		c.budget = max(c.budget, stepBudget/4)
	}
	if released := c.watchHold(); len(c.turns) == 0 && (len(c.offers) > 0 || len(c.held) > 0 && (replanned || released)) {
		c.takeHeld()
		c.deliver()
		c.turns = c.waitingInOrder()
	}
	for ; len(c.turns) > 0; c.turns = withoutFirst(c.turns) {
		e := c.turns[0]
		if c.overtaken && c.behind(e) {
			c.planQueue()
		}
		for _, d := range e.demands {
			if d.version.Spec.Gang && c.budget > 0 {
				c.placeGang(e, d)
			} else if !c.place(e, d) {
				return
			}
		}
	}
	for _, s := range c.offers {
		c.answer(s)
	}
	c.offers, c.launched = nil, 0
}

func (c *Core) answer(s *site) {
	// What was killed in the meantime ends when the master says that it doesn't know the task.
	s.Launches = slices.DeleteFunc(s.Launches, func(l Launch) bool { i := c.instances[l.Instance.ID]; return i == nil || !live(i) })
	s.Release = c.doomedIn(s)
	c.out.Answers = append(c.out.Answers, s.Answer)
}

// minLaunches is how many instances place may launch without any budget. In a large cluster, the placer alone can use that up in each step.
const minLaunches = 100

// place launches what fits. It returns false if the budget ends first.
func (c *Core) place(e *entry, d *demand) bool {
	if c.budget <= 0 {
		return false
	}
	sites := d.acceptable(c.offers)
	if c.instances[e.move.instance] != nil && c.now.Before(e.move.until) && len(d.indexes) == 1 {
		sites = slices.DeleteFunc(slices.Clone(sites), func(s *site) bool { return s.agent.ID != e.move.agent })
	}
	p := c.placerOf(e, d, sites).within(c.allowanceOf(e, &d.version.Spec))
	var stuck []int
	defer func() { d.indexes = append(d.indexes, stuck...) }()
	for size, n := 0, 0; len(d.indexes) > 0; {
		at := p.bestFor(d.indexes[0])
		if at == nil && len(p.claims) == 0 && p.residences == nil {
			break
		} else if at == nil { // another index may have another home
			stuck, d.indexes = append(stuck, d.indexes[0]), d.indexes[1:]
			continue
		}
		if c.unsent+c.launched >= maxLaunched {
			e.revived = false // it needs the offers again that are declined now
			c.touch(e)
			break
		}
		if size == 0 {
			size = sizeOf([]*job.Version{d.version}) + e.Rendering(d.version.Revision).Size()
		}
		p.occupy(at, c.launch(e, d, at, size))
		c.launched, n = c.launched+size, n+1
		if c.budget--; c.budget <= 0 && n >= minLaunches {
			return false
		}
	}
	return true
}

func (c *Core) launch(e *entry, d *demand, s *candidate, size int) *job.Instance {
	v := d.version
	i := &job.Instance{
		ID: strings.ReplaceAll(e.Name, "/", "_") + "." + c.newID(), Job: e.Name, Version: v.Number, Revision: v.Revision,
		Run: e.LastRun().Number, Index: d.indexes[0], Agent: s.agent.ID, Host: s.agent.Host, Address: s.agent.Address,
		Phase: job.Starting, TaskState: "TASK_STAGING", Launched: c.now, Since: c.now, Trial: e.Deployment.Trial && v == e.Current(),
	}
	i.Ports, i.Standby = s.room.take(s.need, i.ID), i.Trial && v.Spec.Update.Strategy == job.BlueGreen && !c.inPlace(e)
	if s.ports += len(i.Ports); v.Spec.Task.HasVolume(named) {
		i.AgentPort = s.agent.Port
		c.addWriter(i, v)
		c.settle(e, i, v, true)
	}
	if v.Spec.Task.Resident() {
		i.AgentPort, e.Settled = s.agent.Port, true
		c.reside(i, &v.Spec, s.reservation)
	}
	v = e.withFiles(i, v)
	if e.inArray(i) {
		i.Failures = e.LastRun().Array.Take(i.Index)
	}
	i.Replaced = e.takeReplaced(i)
	stage(i, &v.Spec.Task)
	for check := range v.Spec.Task.Health {
		i.Unmet |= job.Healthy << check
	}
	if v.Spec.Task.Ready != nil {
		i.Unmet |= job.Ready
	}
	c.instances[i.ID], c.edited[i.ID] = i, job.Event{Time: c.now, Job: e.Name, Instance: i}
	d.indexes, d.peers, e.instances, e.revived = d.indexes[1:], append(d.peers, i), append(e.instances, i), false
	s.Launches = append(s.Launches, Launch{Instance: *i, Version: v, Size: size, Pool: s.pool, HasPort53: s.agent.HasPort53})
	c.noteLaunch(e)
	c.touch(e)
	return i
}
