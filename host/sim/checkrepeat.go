package sim

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// repeatCheck checks when an agent repeats status updates: at once when the master or the framework returns,
// once more when the framework is removed, and otherwise only after waiting long enough for the acknowledgement.
type repeatCheck struct {
	c *agentCheck
	// registered records whether the agent was registered before the current event.
	registered bool
	// sent has the uuids of all updates that were sent at least once, and round those of this round.
	sent, round map[string]bool
	// back has the frameworks that returned in this round. all is set if the master did, which counts as all of them.
	back map[string]bool
	all  bool
}

func (r *repeatCheck) init(c *agentCheck) {
	r.c, r.sent, r.round, r.back = c, map[string]bool{}, map[string]bool{}, map[string]bool{}
}

// stepped checks the effects of an event.
func (r *repeatCheck) stepped(ev agent.Event, effects []agent.Effect) {
	was, is := r.registered, r.c.p.a.State().Registered
	r.registered = is
	r.all = r.all && is || is && !was
	if f := r.subscribed(ev); f != "" && was && is && !slices.ContainsFunc(effects, postponesRepeats) {
		r.back[f] = true
	}
	reason := r.mayRepeat(ev)
	_, several := ev.(agent.Synced) // several messages have waited for it, and each may be a reason
	said := map[string]bool{}
	for _, e := range effects {
		send, ok := e.(agent.SendMaster)
		if !ok || send.Msg.GetUpdate() == nil {
			continue
		}
		uuid := string(send.Msg.GetUpdate().GetUuid())
		if said[uuid] && !several || r.sent[uuid] && !reason && !r.answers(ev, send.Msg.GetUpdate()) && !r.lastChance(ev, send.Msg.GetUpdate()) {
			r.c.p.w.violate("%s repeats an update of framework %s without a reason after %T", r.c.p.name,
				send.Msg.GetUpdate().GetFrameworkId(), ev)
		}
		said[uuid], r.sent[uuid] = true, true
	}
}

// postponesRepeats reports whether an effect postpones a framework's repeated updates, because the agent has just sent them.
func postponesRepeats(e agent.Effect) bool {
	set, ok := e.(agent.SetTimer)
	return ok && set.ID.Kind == agent.TimerResume
}

// subscribed returns the id of the framework that has subscribed again according to the event, or "".
func (r *repeatCheck) subscribed(ev agent.Event) string {
	if u := r.c.heard(ev).GetUpdateFramework(); u.GetSubscribed() {
		return decode[mesos.FrameworkInfo](u.GetFrameworkInfo()).GetId().GetValue()
	}
	return ""
}

// heard returns the message in an event. It's nil if the agent must ignore it because it isn't from its current master, or
// handles it only after operations that are being saved.
func (c *agentCheck) heard(ev agent.Event) *linkv1.ToAgent {
	msg, ok := ev.(agent.MasterMessage)
	if !ok || c.saving || c.p.link == nil || c.p.link.id != string(msg.Conn) || msg.Msg.GetEpoch() < c.p.m.epoch {
		return nil
	}
	return msg.Msg
}

func (r *repeatCheck) mayRepeat(ev agent.Event) bool {
	switch ev := ev.(type) {
	case agent.TimerFired:
		return ev.ID.Kind == agent.TimerUpdate || ev.ID.Kind == agent.TimerResume || ev.ID.Kind == agent.TimerForget
	case agent.Synced:
		return true // the agent is now registered with a new id
	case agent.MasterMessage:
		switch body := ev.Msg.GetBody().(type) {
		case *linkv1.ToAgent_Registered:
			return true
		case *linkv1.ToAgent_UpdateFramework:
			return body.UpdateFramework.GetSubscribed()
		}
	}
	return false
}

// answers reports whether an update answers a KILL of an unknown task. Each such KILL gets the answer again.
func (r *repeatCheck) answers(ev agent.Event, u *linkv1.StatusUpdate) bool {
	kill := r.c.heard(ev).GetKillTask()
	task := r.c.p.w.ledger.task(u.GetFrameworkId(), kill.GetTaskId())
	return kill != nil && kill.GetFrameworkId() == u.GetFrameworkId() && kill.GetTaskId() == u.GetExecutorId() &&
		(task == nil || task.on == nil)
}

// lastChance reports whether an update is the end of a task whose framework has just been removed. The agent then forgets the task.
func (r *repeatCheck) lastChance(ev agent.Event, u *linkv1.StatusUpdate) bool {
	return r.c.heard(ev).GetShutdownFramework().GetFrameworkId() == u.GetFrameworkId() && master.Terminal(mesos.TaskState(u.GetLatestState()))
}

// said records an update that was sent.
func (r *repeatCheck) said(uuid []byte) { r.round[string(uuid)] = true }

// after checks, at the end of a round, that frameworks that returned in it were sent the oldest unacknowledged
// update of each task.
func (r *repeatCheck) after() {
	if (r.all || len(r.back) > 0) && r.registered && !r.c.leaving {
		contents, _ := record.Read(r.c.p.m.disk.live)
		for _, t := range contents.Tasks {
			if r.all || r.back[t.Framework] {
				r.told(t)
			}
		}
	}
	r.all = false
	clear(r.back)
	clear(r.round)
}

func (r *repeatCheck) told(t record.TaskContents) {
	if r.c.ended[t.Framework] || t.Acknowledged >= len(t.Updates) {
		return
	}
	r.c.p.w.cover.hit("outcome", "updates resumed")
	if uuid := decode[mesos.TaskStatus](t.Updates[t.Acknowledged].Status).GetUuid(); !r.round[string(uuid)] {
		r.c.p.w.violate("%s does not repeat the update of task %s at once after the master or framework returned", r.c.p.name, t.ID)
	}
}
