package master

import (
	"hash"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"google.golang.org/protobuf/proto"
)

// Master is the state machine. Step feeds it events, and State returns snapshots of its state. It isn't safe
// for concurrent use.
type Master struct {
	cfg         Config
	now         loop.Time
	out         []Effect
	changedUses []useRef // in the current step
	// stopped is set once the epoch has ended. The master then ignores all events.
	stopped bool
	// fresh is set until the first step, which starts the timers.
	fresh bool

	// published is the latest snapshot, or nil if something has changed since then.
	published *State
	// rev is the current revision. Objects with this revision haven't been published yet and may be modified.
	rev uint64
	// changes are those that Changes returns next.
	changes []Change

	tables
	leader    Leader
	region    string
	allocator AllocatorStatus
	sequence  uint64 // of the latest AllocatorUpdate
	counted   *Counters
	accounts  map[holder]*account
	refusals  loop.Complaints
	launched  launchedBytes
	caps      []shareCap
	secret    []byte    // for proofs; empty if the registry has none
	mac       hash.Hash // has the secret as its key; nil until the first proof

	// roles are committed. nextRoles differ from them while a change is being committed.
	roles, nextRoles *Roles

	// expectedAgents counts the recovered agents, and those of them that are back but that the allocator doesn't know yet.
	expectedAgents int
	// inheritedAgents is how many agents the registry had at the start of the epoch.
	inheritedAgents int

	nextFramework, nextAgent, nextOffer, nextLaunch, nextOperation, nextCommit, nextPast, nextLoan uint64

	conns map[ConnID]*conn
	// incoming has the size of the registrations that the master hasn't answered yet, by peer.
	incoming map[string]int
	// waiting has the size of the messages that wait in backlogs, by peer. allWaiting is their sum.
	waiting    map[string]int
	allWaiting int
	// excess is the sum of Agent.excess, by principal.
	excess  map[string]int
	pings   map[string]*pings // by connected agent
	overdue overdueAgents
	// missingSince has the agents that are disconnected or have missed a ping, and since when, by the timerClock of TimerReregister.
	missingSince map[string]time.Duration
	commits      map[uint64]commit
	// turns has the agents whose entry in the registry is being changed.
	turns map[string]*turns
	// orphans maps agents to their tasks that belong to no known framework.
	orphans map[string]*orphans
	// listedOrphans has a snapshot of each agent's orphans, for readers.
	listedOrphans tree[tree[*Orphan]]

	timers     map[TimerID]time.Duration // when each timer expires, by timerClock
	epochStart time.Duration             // by timerClock
	// paused is set while the authorizer is down, and downtime is how long it was down before.
	paused             bool
	pausedAt, downtime time.Duration
	// interned are the resources of recent tasks. Tasks with equal resources share them.
	interned   [8]resource.Resources
	nextIntern int

	budget *loop.Budget
	// backlogs has the unfinished work by subject, and queue the order in which subjects get their next step.
	backlogs map[subject]*loop.Backlog[Event]
	queue    []queued
	// reconcilingAgents counts the agents with a backlog.
	reconcilingAgents int
}

// maxStepBytes ends a step that has gone through this many bytes of resources.
const maxStepBytes = 1 << 20

// New returns a Master for one epoch that starts with the contents of the registry. The first event should be
// Started.
func New(cfg Config, reg *registry.State, t loop.Time) *Master {
	cfg = cfg.withDefaults()
	m := &Master{
		cfg: cfg, now: t, rev: 1, fresh: true, budget: loop.NewBudget(cfg.StepBudget, maxStepBytes),
		leader: Leader{ID: cfg.ID, Epoch: cfg.Epoch, Info: cfg.Info, Started: cfg.Started, Elected: t.Wall},
		region: cfg.Info.GetDomain().GetFaultDomain().GetRegion().GetName(), counted: &Counters{}, caps: capsOf(cfg.MaxAgentShare),
		launched: launchedBytes{
			ofTenant: map[occupant]int{}, onPeer: map[string]int{}, onAgent: map[occupant]int{}, roles: map[string]map[string]int{},
			ranges: map[string]int{}, frameworks: map[presence]occupancy{},
		},
		accounts: map[holder]*account{}, conns: map[ConnID]*conn{}, incoming: map[string]int{}, pings: map[string]*pings{},
		commits: map[uint64]commit{}, turns: map[string]*turns{}, orphans: map[string]*orphans{}, listedOrphans: newTree[tree[*Orphan]](),
		waiting: map[string]int{}, excess: map[string]int{}, missingSince: map[string]time.Duration{},
		timers: map[TimerID]time.Duration{}, backlogs: map[subject]*loop.Backlog[Event]{},
	}
	m.tables.init(m)
	m.recover(reg)
	return m
}

// recover loads the contents of the registry.
func (m *Master) recover(reg *registry.State) {
	m.secret, m.expectedAgents, m.inheritedAgents = reg.Secret, len(reg.Agents), len(reg.Agents)
	m.roles = recoverRoles(reg, m.cfg.Weights)
	m.nextRoles = m.roles
	for id, a := range reg.Agents {
		info := &mesos.AgentInfo{}
		hostname := ""
		if proto.Unmarshal(a.Info, info) == nil {
			hostname = info.GetHostname()
		}
		m.recoveredAgents.put(&RecoveredAgent{ID: id, Encoded: a.Info, Hostname: hostname})
		m.identities.put(&identity{agent: id, certificate: reg.Certificates[id], hostname: hostname})
	}
	for id, at := range reg.Unreachable {
		m.unreachableAgents.put(&lostAgent{id, at, reg.Hostnames[id]})
		m.identities.put(&identity{agent: id, certificate: reg.Certificates[id]})
	}
	for id, d := range reg.Deactivated {
		m.deactivations.put(&Deactivation{id, d})
	}
	for _, x := range reg.Machines {
		m.machines.put(&x)
	}
	for id, at := range reg.Gone {
		m.goneAgents.put(&lostAgent{id: id, since: at})
	}
	for id, f := range reg.Frameworks {
		m.owners.put(&owner{id: id, Framework: f, recorded: true, inherited: true})
	}
}

// Step handles one event and returns the effects to carry out, in order. The caller may take several steps in a
// row, but must publish State before it carries out their effects.
func (m *Master) Step(t loop.Time, ev Event) []Effect {
	if m.stopped {
		return nil
	}
	m.now, m.out = t, nil
	m.budget.Begin()
	if m.fresh {
		m.fresh = false
		m.begin()
	}
	m.dispatch(ev)
	m.reportUses()
	out := m.out
	m.out = nil
	return out
}

// Touched returns how many objects the latest step touched. A fixed budget limits it, whatever the event.
func (m *Master) Touched() int { return m.budget.Touched() }

// Unfinished reports whether some work continues in later steps. Until it is done, the state may show a
// framework or agent halfway through a change: still there, but with some tasks already gone, for example. The
// resource accounting is always correct.
func (m *Master) Unfinished() bool { return len(m.backlogs) > 0 }

// State returns a snapshot of the current state. It returns the same one until something changes.
func (m *Master) State() *State {
	if m.published == nil {
		m.published = &State{
			leader: m.leader, region: m.region, allocator: m.allocator, sequence: m.sequence, counters: m.counted, roles: m.roles,
			frameworks: m.frameworks.tree.view(), completedFrameworks: m.completedFrameworks.tree.view(),
			agents: m.agents.tree.view(), recoveredAgents: m.recoveredAgents.tree.view(),
			deactivations: m.deactivations.tree.view(), machines: m.machines.tree.view(), inverseOffers: m.inverseOffers.tree.view(),
			notices: m.notices.tree.view(), loans: m.loans.tree.view(),
			unreachableAgents: m.unreachableAgents.tree.view(), goneAgents: m.goneAgents.tree.view(),
			executors: m.executors.tree.view(), tasks: m.tasks.tree.view(), completedTasks: m.completedTasks.tree.view(),
			unreachableTasks: m.unreachableTasks.tree.view(), offers: m.offers.tree.view(),
			operations: m.operations.tree.view(), orphans: m.listedOrphans.view(), expectedAgents: m.expectedAgents,
		}
		m.rev++
	}
	return m.published
}

// changed must be called before anything changes that readers of the State see.
func (m *Master) changed() { m.published = nil }

func (m *Master) emit(e Effect) {
	m.budget.Touch()
	if m.out == nil {
		m.out = make([]Effect, 0, 4) // enough for most steps
	}
	m.out = append(m.out, e)
}

func (m *Master) log(level slog.Level, msg string, attrs ...slog.Attr) {
	m.emit(Log{Level: level, Msg: msg, Attrs: attrs})
}

func (m *Master) info(msg string, attrs ...slog.Attr) { m.log(slog.LevelInfo, msg, attrs...) }
func (m *Master) warn(msg string, attrs ...slog.Attr) { m.log(slog.LevelWarn, msg, attrs...) }

// complain logs that a principal's call was refused or dropped, unless that has happened too often.
func (m *Master) complain(level slog.Level, principal, msg string, attrs ...slog.Attr) {
	if attrs, ok := m.refusals.Take(m.now.Mono, principal, attrs); ok {
		m.log(level, msg, attrs...)
	}
}

// send sends an event to a framework if it is connected.
func (m *Master) send(f *Framework, e *scheduler.Event) {
	if f.Connected {
		m.emit(SendScheduler{Framework: f.ID, Stream: f.Stream, Event: e})
	}
}

// tell sends a message to an agent if it is connected.
func (m *Master) tell(a *Agent, msg *linkv1.ToAgent) {
	if a.Connected {
		m.sendConn(a.Conn, msg)
	}
}

func (m *Master) sendConn(c ConnID, msg *linkv1.ToAgent) {
	msg.Epoch = m.cfg.Epoch
	m.emit(SendAgent{Conn: c, Msg: msg})
}

func (m *Master) updateAllocator(u allocator.Update) {
	m.changed()
	m.sequence++
	m.emit(AllocatorUpdate{Seq: m.sequence, Update: u})
}

// count increments a counter.
func (m *Master) count(c counter) { m.counters().fixed[c]++ }

func (m *Master) counters() *Counters {
	if m.counted.rev != m.rev {
		m.changed()
		c := *m.counted
		c.rev = m.rev
		m.counted = &c
	}
	return m.counted
}
