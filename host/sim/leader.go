package sim

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// leader is the process of a leading master. It lasts for one epoch.
type leader struct {
	w     *world
	name  string
	epoch uint64

	m     *master.Master
	exec  *effect.MasterExecutor
	state *master.State

	inbox     []master.Event
	scheduled bool
	// waiting has functions to call once all earlier events are handled.
	waiting []func()
	timers  map[master.TimerID]*entry
	links   map[master.ConnID]*link
	streams map[master.StreamID]*stream
	answers pipe // from the registry
	channel *channel
	check   masterCheck

	// deposed is set once there is another leader, even if this one doesn't know yet. dead is set once the
	// process has ended.
	deposed, dead bool
	// crashAfter is the number of effects until the process is killed, or 0 if it isn't.
	crashAfter int
	// unauthorized is set while its authorizer is down.
	unauthorized bool
}

// elect starts a new leader after a delay, if there is none by then.
func (w *world) elect(in time.Duration) {
	w.elections++
	election := w.elections
	w.after(in, func() {
		if w.elections == election && w.leader == nil {
			w.lead()
		}
	})
}

// lead starts a new epoch with the contents of the registry.
func (w *world) lead() {
	w.epoch++
	id := fmt.Sprintf("M%d", w.epoch)
	l := &leader{
		w: w, name: id, epoch: w.epoch, timers: map[master.TimerID]*entry{}, links: map[master.ConnID]*link{},
		streams: map[master.StreamID]*stream{}, answers: pipe{w: w},
	}
	cfg := w.plan.master
	cfg.ID, cfg.Epoch, cfg.Started = id, w.epoch, w.at(w.skew).Wall
	cfg.Info = &mesos.MasterInfo{
		Id: proto.String(id), Ip: proto.Uint32(1), Port: proto.Uint32(5050), Hostname: proto.String("master"),
	}
	ports := (*masterPorts)(l)
	l.exec = effect.NewMasterExecutor(effect.MasterPorts{
		Schedulers: ports.schedulers(), Agents: ports.agents(), Registry: ports, Allocator: ports.allocator(),
		Timers: ports.clock(), Replies: ports, Log: w.log,
	})
	l.m = master.New(cfg, w.registry.Clone(), w.at(w.skew))
	l.state = l.m.State()
	l.check.init(l)
	w.leader = l
	w.trace.begin(l.name, "leads").num("epoch", w.epoch).end()
	l.post(master.Started{})
	l.channel = newChannel(l)
	l.channel.connectSoon()
}

// post queues an event for the state machine.
func (l *leader) post(ev master.Event) {
	if l.dead {
		return
	}
	l.inbox = append(l.inbox, ev)
	if !l.scheduled {
		l.scheduled = true
		l.w.after(l.w.between(0, time.Millisecond), l.round)
	}
}

// settled calls then once all events posted so far are handled and their effects are carried out.
func (l *leader) settled(then func()) { l.waiting = append(l.waiting, then) }

// round handles all queued events, publishes the state and then carries out the effects, like the daemon's loop.
func (l *leader) round() {
	l.scheduled = false
	if l.dead || l.w.broken != nil {
		return
	}
	events := l.inbox
	l.inbox = nil
	var effects []master.Effect
	over := false
	for _, ev := range events {
		l.w.steps++
		l.w.traceEvent(l.name, "master", ev)
		l.check.before(ev)
		effects = append(effects, l.m.Step(l.w.at(l.w.skew), ev)...)
		if n := l.m.Touched(); n > l.w.plan.master.StepBudget {
			l.w.violate("%s: a step touched %d objects handling %s", l.name, n, master.EventName(ev))
		}
		if _, lost := ev.(master.EpochEnded); lost {
			over = true
		}
	}
	l.state = l.m.State()
	for _, e := range effects {
		l.w.traceEffect(l.name, "master", e)
	}
	if err := l.exec.Run(background(), effects); err != nil {
		l.w.violate("%s: %v", l.name, err)
	}
	if over {
		l.end()
	}
	if l.dead {
		return
	}
	l.check.after()
	waiting := l.waiting
	l.waiting = nil
	for _, then := range waiting {
		then()
	}
}

// alive counts an effect that is about to be carried out. It reports whether the process is still alive to do so.
func (l *leader) alive() bool {
	if l.crashAfter > 0 && !l.dead {
		if l.crashAfter--; l.crashAfter == 0 {
			l.crash()
		}
	}
	return !l.dead
}

// crash kills the process, which breaks all connections to it.
func (l *leader) crash() {
	if l.dead {
		return
	}
	l.w.trace.begin(l.name, "killed").end()
	if l.w.leader == l {
		l.w.settleRaft(l)
		l.w.leader = nil
		l.w.elect(l.w.between(50*time.Millisecond, 3*time.Second))
	}
	l.end()
}

// depose makes Raft choose another leader. This one hears about it later.
func (l *leader) depose() {
	if l.dead || l.deposed {
		return
	}
	l.w.trace.begin(l.name, "deposed").end()
	l.w.settleRaft(l)
	l.deposed = true
	l.answers.close() // no answers from Raft arrive after this
	l.w.leader = nil
	l.w.deposed = append(l.w.deposed, l)
	l.w.elect(l.w.between(10*time.Millisecond, time.Second))
	told := l.w.between(0, 100*time.Millisecond)
	if l.w.chance(0.6) {
		told = l.w.between(time.Second, 6*time.Second)
	}
	l.w.after(told, func() { l.post(master.EpochEnded{}) })
}

// end removes everything that belongs to the process.
func (l *leader) end() {
	l.dead = true
	if l.channel != nil {
		l.channel.stop()
	}
	for _, t := range l.timers {
		t.cancel()
	}
	l.answers.close()
	for _, m := range l.w.machines {
		for _, k := range m.links {
			if k.l == l {
				k.sever(l.w.noticeDelay(), 0)
			}
		}
	}
	for _, s := range l.w.schedulers {
		for _, st := range s.streams {
			if st.l == l {
				st.sever(l.w.noticeDelay(), 0)
			}
		}
	}
	for i, d := range l.w.deposed {
		if d == l {
			l.w.deposed = append(l.w.deposed[:i:i], l.w.deposed[i+1:]...)
			break
		}
	}
}

// noticeDelay returns how long one end of a connection takes to notice that the other is gone.
func (w *world) noticeDelay() time.Duration {
	if w.chance(0.2) {
		return w.between(time.Second, 15*time.Second)
	}
	return w.between(0, 20*time.Millisecond)
}

// reachableLeader returns the leader that a client or agent finds, or nil. A deposed master that doesn't know
// it yet still answers.
func (w *world) reachableLeader() *leader {
	if n := len(w.deposed); n > 0 && w.chance(0.4) {
		return w.deposed[w.rng.IntN(n)]
	}
	return w.leader
}
