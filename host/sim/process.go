package sim

import (
	"maps"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
)

// process is an agent's process.
type process struct {
	w    *world
	m    *machine
	name string

	a    *agent.Agent
	exec *effect.AgentExecutor

	inbox     []agent.Event
	scheduled bool
	timers    map[agent.TimerID]*entry
	link      *link // nil while not connected
	check     agentCheck
	calls     agent.CallID // of executors, so far
	streams   map[agent.CallID]*executor

	dead bool
	// crashAfter is the number of effects until the process is killed, or 0 if it isn't.
	crashAfter int
}

// startProcess starts an agent with what an earlier one has stored.
func startProcess(m *machine) *process {
	p := &process{w: m.w, m: m, name: m.w.id(m.name + ".agent"), timers: map[agent.TimerID]*entry{}, streams: map[agent.CallID]*executor{}}
	contents, errs := record.Read(m.disk.live)
	rec := agent.Recovered{
		AgentID: m.disk.agentID, Reserved: m.disk.reserved, Operations: maps.Clone(m.disk.operations), Contents: contents, Errors: len(errs),
	}
	if len(errs) > 0 {
		m.w.violate("%s cannot read its run store: %v", p.name, errs)
	}
	if err := rec.Validate(); err != nil {
		m.w.violate("%s has an invalid run store: %v", p.name, err)
	}
	rec.Containers = m.recoverContainers(p, contents.Checkpoints)
	m.w.trace.begin(p.name, "starts").str("agent", rec.AgentID).num("tasks", uint64(len(contents.Tasks))).
		num("containers", uint64(len(rec.Containers))).end()
	p.check.init(p, contents)
	p.a = agent.New(m.agentConfig(), rec, m.w.at(m.skew))
	ports := (*agentPorts)(p)
	p.exec = effect.NewAgentExecutor(effect.AgentPorts{
		Master: ports, Runs: ports, Durable: ports, Containers: ports.containers(), Sandboxes: ports.sandboxes(),
		Timers: ports.clock(), Authorizer: ports, Process: ports.self(), Log: m.w.log,
		Executors: (*executorPort)(ports), Resizer: (*executorPort)(ports), Post: p.post, Providers: p.tellProvider,
	})
	p.post(agent.Started{})
	p.subscribeProvider()
	if m.disk.lacking != "" {
		p.post(m.refusal())
	}
	m.w.after(m.w.between(time.Millisecond, 50*time.Millisecond), p.dial)
	return p
}

// post queues an event for the state machine.
func (p *process) post(ev agent.Event) {
	if p.dead {
		return
	}
	p.inbox = append(p.inbox, ev)
	if !p.scheduled {
		p.scheduled = true
		p.w.after(p.w.between(0, time.Millisecond), p.round)
	}
}

// round handles all queued events and then carries out their effects, like the daemon's loop.
func (p *process) round() {
	p.scheduled = false
	if p.dead || p.w.broken != nil {
		return
	}
	events := p.inbox
	p.inbox = nil
	var effects []agent.Effect
	for _, ev := range events {
		p.w.steps++
		p.w.traceEvent(p.name, "agent", ev)
		p.check.before(ev)
		did := p.step(ev)
		p.check.stepped(ev, did)
		effects = append(effects, did...)
	}
	for _, e := range effects {
		p.w.traceEffect(p.name, "agent", e)
	}
	if err := p.exec.Run(background(), effects); err != nil && !p.dead {
		// The daemon exits. Its containers keep running.
		p.w.trace.begin(p.name, "fails").str("error", err.Error()).end()
		p.kill()
	}
	if !p.dead {
		p.check.after()
	}
}

// step handles an event. If that takes several steps, the checks see them as one, because no other event can
// come in between. The process may still die between any two effects.
func (p *process) step(ev agent.Event) (did []agent.Effect) {
	for more := true; more; more = p.a.Unfinished() {
		did = append(did, p.a.Step(p.w.at(p.m.skew), ev)...)
		if n := p.a.Touched(); n > p.w.plan.agent.StepBudget {
			p.w.violate("%s: a step touched %d objects handling %s", p.m.name, n, agent.EventName(ev))
		}
		ev = agent.TimerFired{ID: agent.TimerID{Kind: agent.TimerWork}}
	}
	return did
}

// alive counts an effect that is about to be carried out. It reports whether the process is still alive to do so.
func (p *process) alive() bool {
	if p.crashAfter > 0 && !p.dead {
		if p.crashAfter--; p.crashAfter == 0 {
			p.kill()
		}
	}
	return !p.dead
}

// kill ends the process like kill -9. Everything it has written stays, and containers keep running. A
// supervisor starts a new process.
func (p *process) kill() { p.lose(p.w.noticeDelay()) }

// lose ends the process. The master notices after masterNotices.
func (p *process) lose(masterNotices time.Duration) {
	if p.dead {
		return
	}
	p.w.trace.begin(p.name, "ends").end()
	p.dead = true
	for _, t := range p.timers {
		t.cancel()
	}
	if p.link != nil {
		p.link.sever(0, masterNotices)
		p.link = nil
	}
	p.m.process = nil
	for _, c := range p.m.containers {
		c.unwatch(p)
	}
	p.m.startSoon()
}
