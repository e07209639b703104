package master

import (
	"cmp"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// drainInterval is how often the master looks whether a drain is done.
const drainInterval = 500 * time.Millisecond

// DrainAgent is an operator's request to deactivate an agent and end its tasks. An agent that is away begins when it's back.
// Another request replaces the first, but can only shorten grace periods that have begun.
type DrainAgent struct {
	Agent string
	// MaxGrace limits the grace periods of the tasks. Nil means Config.DrainGrace.
	MaxGrace *time.Duration
	// MarkGone gives up the agent for good afterwards.
	MarkGone bool
	Reply    ReplyID
}

func (ev DrainAgent) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev DrainAgent) handle(m *Master) {
	m.inTurnIfKnown(ev.Agent, ev.Reply, func(old *Deactivation) {
		drain := &registry.Drain{Started: m.now.Wall, MaxGrace: *cmp.Or(ev.MaxGrace, &m.cfg.DrainGrace), MarkGone: ev.MarkGone}
		if old.Draining() {
			drain.Started = old.Drain.Started
		}
		if a := m.agents.get(ev.Agent); a != nil && a.Maintenance != nil {
			m.reply(ev.Reply, ReplyInvalid, "Agent is part of a maintenance schedule; take its machine down, or cancel the maintenance first")
			return
		}
		m.deactivate(ev.Agent, registry.Deactivation{Drain: drain}, ev.Reply, "draining agent")
	})
}

// Draining reports whether there is a drain that isn't done. d may be nil.
func (d *Deactivation) Draining() bool { return d != nil && d.Drain != nil && !d.Drain.Done }

// DrainInfo describes the drain, or returns nil if there is none. d may be nil.
func (d *Deactivation) DrainInfo() *mesos.DrainInfo {
	if d == nil || d.Drain == nil {
		return nil
	}
	state := mesos.DrainState_DRAINING
	if d.Drain.Done {
		state = mesos.DrainState_DRAINED
	}
	return &mesos.DrainInfo{State: &state, Config: &mesos.DrainConfig{
		MaxGracePeriod: &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(d.Drain.MaxGrace))}, MarkGone: proto.Bool(d.Drain.MarkGone),
	}}
}

// tellDrain tells an agent that it must drain, or that it no longer has to.
func (m *Master) tellDrain(a *Agent) {
	msg := &linkv1.Drain{}
	if info := a.Deactivation.DrainInfo(); info != nil {
		msg.Config, msg.Started = encode(info.GetConfig()), a.Deactivation.Drain.Started.UnixNano()
	}
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_Drain{Drain: msg}})
	if a.Deactivation.Draining() {
		a.emptyFor = 0
		m.setTimer(TimerDrain, a.ID, 0)
	}
}

// drainTimer finishes a drain once nothing runs on the agent, and frameworks have acknowledged that. If one takes too long, the drain
// is done anyway. The agent keeps repeating its updates.
func (m *Master) drainTimer(id string) {
	m.inTurn(id, func() {
		a := m.agents.get(id)
		switch {
		case a == nil || !a.ready || !a.Deactivation.Draining():
			m.cancelTimer(TimerDrain, id)
		case len(a.Uses)+m.executorsOn.size(id) > 0 || m.orphans[id] != nil && !m.orphans[id].held.IsEmpty():
			m.setTimer(TimerDrain, id, drainInterval)
		case m.tasksOn.size(id)+m.operationsOn.size(id) > 0 && a.emptyFor < m.cfg.DrainAcknowledgementTimeout:
			m.editAgent(id).emptyFor += drainInterval
			m.setTimer(TimerDrain, id, drainInterval)
		default:
			m.finishDrain(id, *a.Deactivation.Drain)
		}
	})
}

func (m *Master) finishDrain(id string, drain registry.Drain) {
	m.cancelTimer(TimerDrain, id)
	if t := m.tasksOn.first(id); t != nil {
		m.warn("drain no longer waits for acknowledgements", slog.String("agent", id), slog.Int("tasks", m.tasksOn.size(id)),
			slog.String("framework", t.Framework))
	}
	if drain.MarkGone {
		MarkAgentGone{Agent: id}.inTurn(m)
		return
	}
	drain.Done = true
	m.deactivate(id, registry.Deactivation{Drain: &drain}, 0, "agent drained")
}
