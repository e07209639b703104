package sim

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// masterCheck checks a leader's accounting after each round, and every message when it is sent.
type masterCheck struct {
	l *leader
	// agents are the agents that have been checked. A changed agent is a new value.
	agents map[string]*master.Agent
	// offered maps streams to the offers that were sent on them and are still valid for the framework.
	offered map[master.StreamID]map[string]bool
	rounds  int
	replies map[master.ReplyID]bool // calls that still need a reply
	loans   loanCheck
}

// fullEvery is the number of rounds between full checks. Other rounds check only what has changed.
const fullEvery = 8

func (c *masterCheck) init(l *leader) {
	c.l, c.agents = l, map[string]*master.Agent{}
	c.offered, c.replies = map[master.StreamID]map[string]bool{}, map[master.ReplyID]bool{}
	c.loans.init(l)
}

// before records an event that the leader is about to handle.
func (c *masterCheck) before(ev master.Event) {
	c.loans.before(ev)
	switch ev := ev.(type) {
	case master.Reconcile:
		if ev.Reply != 0 {
			c.replies[ev.Reply] = true
		}
	case master.Call:
		if ev.Reply != 0 {
			c.replies[ev.Reply] = true
		}
		for _, d := range ev.Denied {
			if d.Operation == master.WholeCall {
				return
			}
		}
		for _, id := range append(ev.Call.GetAccept().GetOfferIds(), ev.Call.GetDecline().GetOfferIds()...) {
			delete(c.offered[ev.Stream], id.GetValue())
		}
	case master.Teardown:
		if ev.Reply != 0 {
			c.replies[ev.Reply] = true
		}
	case master.KillTask:
		c.replies[ev.Reply] = true
	case master.MarkAgentGone:
		c.replies[ev.Reply] = true
	case master.ApplyOperation:
		c.replies[ev.Reply] = true
	}
}

// replied checks a reply.
func (c *masterCheck) replied(r master.Reply) {
	if !c.replies[r.ID] {
		c.l.w.violate("%s replies to call %d, which needs no reply or has already got one", c.l.name, r.ID)
	}
	delete(c.replies, r.ID)
}

// said checks an event for a scheduler.
func (c *masterCheck) said(framework string, id master.StreamID, ev *scheduler.Event) {
	w := c.l.w
	offered := c.offered[id]
	switch ev.GetType() {
	case scheduler.Event_SUBSCRIBED:
		c.offered[id] = map[string]bool{}
		c.subscribed(framework, id)
	case scheduler.Event_OFFERS:
		for _, o := range ev.GetOffers().GetOffers() {
			if offered == nil || offered[o.GetId().GetValue()] {
				w.violate("%s sends offer %s on stream %s twice, or before SUBSCRIBED", c.l.name, o.GetId().GetValue(), id)
				return
			}
			offered[o.GetId().GetValue()] = true
		}
	case scheduler.Event_RESCIND:
		delete(offered, ev.GetRescind().GetOfferId().GetValue())
	case scheduler.Event_FAILURE:
		agent := ev.GetFailure().GetAgentId().GetValue()
		if _, admitted := w.registry.Agents[agent]; admitted && ev.GetFailure().ExecutorId == nil && !c.l.deposed {
			w.violate("%s reports agent %s as lost, but the registry has it as admitted", c.l.name, agent)
		}
	case scheduler.Event_UPDATE:
		s := ev.GetUpdate().GetStatus()
		if s.GetState() == mesos.TaskState_TASK_UNREACHABLE && !c.l.deposed {
			if _, admitted := w.registry.Agents[s.GetAgentId().GetValue()]; admitted {
				w.violate("%s tells %s that task %s is unreachable, but the registry has its agent as admitted", c.l.name,
					framework, s.GetTaskId().GetValue())
			}
		}
	}
}

// told checks a message for an agent.
func (c *masterCheck) told(msg *linkv1.ToAgent) {
	w := c.l.w
	if msg.GetEpoch() != c.l.epoch {
		w.violate("%s of epoch %d sends a message with epoch %d", c.l.name, c.l.epoch, msg.GetEpoch())
	}
	switch body := msg.GetBody().(type) {
	case *linkv1.ToAgent_Registered:
		id := body.Registered.GetAgentId()
		if _, admitted := w.registry.Agents[id]; !admitted && !c.l.deposed {
			w.violate("%s tells agent %s that it is registered, but the registry does not have it", c.l.name, id)
		}
	case *linkv1.ToAgent_RunTask:
		c.launched(body.RunTask)
	case *linkv1.ToAgent_RunGroup:
		c.launched(body.RunGroup.GetTasks()...)
	case *linkv1.ToAgent_KillTask:
		c.loans.killed(body.KillTask)
	case *linkv1.ToAgent_Acknowledge:
		c.acknowledged(body.Acknowledge)
	case *linkv1.ToAgent_AcknowledgeOperation:
		c.acknowledgedOperation(body.AcknowledgeOperation)
	case *linkv1.ToAgent_ShutdownFramework:
		id := body.ShutdownFramework.GetFrameworkId()
		if f := c.l.state.Framework(id); f != nil && (f.Connected || !c.l.m.Unfinished()) {
			w.violate("%s tells an agent to shut down framework %s, which has not been removed", c.l.name, id)
		}
		if f := w.ledger.byID[id]; f != nil {
			f.shutDown = true
		}
	}
}

// launched checks the tasks of a launch.
func (c *masterCheck) launched(runs ...*linkv1.RunTask) {
	w, fi := c.l.w, decode[mesos.FrameworkInfo](runs[0].GetFrameworkInfo())
	for _, run := range runs {
		info := decode[mesos.TaskInfo](run.GetTaskInfo())
		id := info.GetTaskId().GetValue()
		switch t := w.ledger.task(fi.GetId().GetValue(), id); {
		case t == nil:
			w.violate("%s launches task %s, which no framework asked for", c.l.name, id)
		case t.known:
			w.violate("%s launches task %s a second time", c.l.name, id)
		default:
			t.known, t.stray = true, c.l.deposed
			c.loans.launched(t, info)
		}
	}
}

// acknowledged checks an acknowledgement for an agent. It must come from the framework, unless the framework
// has been removed or has been told that the task ended in another way.
func (c *masterCheck) acknowledged(a *linkv1.Acknowledge) {
	w := c.l.w
	t := w.ledger.task(a.GetFrameworkId(), a.GetTaskId())
	if t == nil || len(a.GetUuid()) != 16 {
		return
	}
	uuid := [16]byte(a.GetUuid())
	if !slices.Contains(t.updates, uuid) {
		return // an update that an agent invented for an unknown task
	}
	f := w.ledger.byID[a.GetFrameworkId()]
	leaving := f != nil && (f.shutDown || f.removed) // it may take several steps until it's gone, and then a stranger can have its id
	if !t.acknowledged[uuid] && !leaving && c.l.state.Framework(a.GetFrameworkId()) != nil {
		t.excused[uuid] = true
		if !c.givenUp(a) && !w.lostID(t.f) {
			w.violate("%s acknowledges an update of task %s, but framework %s did not, and the master has not ended the task",
				c.l.name, t.id, t.f.name)
		}
	}
	t.passed[uuid] = true
}

// givenUp reports whether the master ended a task by its own decision.
func (c *masterCheck) givenUp(a *linkv1.Acknowledge) bool {
	for t := range c.l.state.CompletedTasks(a.GetFrameworkId()) {
		if t.ID != a.GetTaskId() {
			continue
		}
		if all := t.Statuses(); len(all) > 0 {
			if last := all[len(all)-1]; master.Terminal(last.GetState()) && len(last.GetUuid()) == 0 {
				return true
			}
		}
	}
	return false
}

// after checks the published state.
func (c *masterCheck) after() {
	c.rounds++
	s := c.l.state
	full := c.rounds%fullEvery == 0
	for a := range s.Agents() {
		if c.agents[a.ID] != a {
			c.agents[a.ID] = a
			c.books(a)
		}
	}
	if !c.l.m.Unfinished() {
		c.offers(s)
	}
	if full {
		c.everything(s)
	}
}

// books checks that what is free on an agent is its total without what is used or offered, which may be more than there
// is if something has failed.
func (c *masterCheck) books(a *master.Agent) {
	var inUse resource.Resources
	for _, u := range a.Uses {
		for _, r := range []resource.Resources{u.Used, u.Offered} {
			var err error
			if inUse, err = inUse.Add(r.Unallocate()); err != nil {
				c.l.w.violate("%s: add resources of agent %s: %v", c.l.name, a.ID, err)
				return
			}
		}
	}
	if !a.Free.Equal(a.Total.Minus(inUse.NonShared())) {
		c.l.w.violate("%s: agent %s has a total of %s and uses or offers %s, but %s are free", c.l.name, a.ID, a.Total, inUse, a.Free)
	}
}

// offers checks that each offer has a connected agent and framework, and that frameworks have been told about
// exactly the valid offers.
func (c *masterCheck) offers(s *master.State) {
	count := map[master.StreamID]int{}
	for o := range s.Offers() {
		f, a := s.Framework(o.Framework), s.Agent(o.Agent)
		switch {
		case a == nil || !a.Connected:
			c.l.w.violate("%s: offer %s outlives its agent", c.l.name, o.ID)
		case s.Deactivation(o.Agent) != nil:
			c.l.w.violate("%s: offer %s is for a deactivated agent", c.l.name, o.ID)
		case a.Refusal() != "":
			c.l.w.violate("%s: offer %s is for an agent that refuses tasks", c.l.name, o.ID)
		case f == nil || !f.Connected:
			c.l.w.violate("%s: offer %s outlives its framework's stream", c.l.name, o.ID)
		case !c.offered[f.Stream][o.ID]:
			c.l.w.violate("%s: framework %s was never sent offer %s", c.l.name, f.ID, o.ID)
		default:
			count[f.Stream]++
		}
	}
	for f := range s.Frameworks() {
		if known := len(c.offered[f.Stream]); f.Connected && known != count[f.Stream] {
			c.l.w.violate("%s: framework %s has %d offers, but was told about %d", c.l.name, f.ID,
				count[f.Stream], known)
		}
	}
}

// everything compares the accounting with all tasks and offers.
func (c *masterCheck) everything(s *master.State) {
	if !c.l.m.Unfinished() {
		c.l.channel.compare(s)
	}
	type holding struct{ framework, agent string }
	used, offered := map[holding]resource.Resources{}, map[holding]resource.Resources{}
	add := func(to map[holding]resource.Resources, h holding, r resource.Resources) {
		sum, err := to[h].Add(r)
		if err != nil {
			c.l.w.violate("%s: add resources of %v: %v", c.l.name, h, err)
		}
		to[h] = sum
	}
	for t := range s.Tasks("") {
		c.owner(s.Framework(t.Framework), t)
		if !master.Terminal(t.State) {
			add(used, holding{t.Framework, t.Agent}, t.Resources)
		}
	}
	for e := range s.Executors("") {
		add(used, holding{e.Framework, e.Agent}, e.Resources)
	}
	for o := range s.Offers() {
		add(offered, holding{o.Framework, o.Agent}, o.Resources)
	}
	for a := range s.Agents() {
		for _, u := range a.Uses {
			h := holding{u.Framework, a.ID}
			if add(used, h, u.Ending); !u.Used.Equal(used[h]) || !u.Offered.Equal(offered[h]) {
				c.l.w.violate("%s: agent %s has %s used and %s offered by framework %s, but its tasks and offers have %s and %s",
					c.l.name, a.ID, u.Used, u.Offered, u.Framework, used[h], offered[h])
			}
			delete(used, h)
			delete(offered, h)
		}
	}
	if c.l.m.Unfinished() {
		return // tasks of an unreachable agent are moved after the agent itself
	}
	for h, r := range used {
		c.l.w.violate("%s: tasks of framework %s use %s of agent %s, which does not account for them", c.l.name, h.framework, r, h.agent)
	}
	for h, r := range offered {
		c.l.w.violate("%s: offers to framework %s have %s of agent %s, which does not account for them", c.l.name, h.framework, r, h.agent)
	}
}
