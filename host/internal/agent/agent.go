package agent

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Agent is the state machine. All calls must come from one goroutine.
type Agent struct {
	cfg Config
	now loop.Time // when the current event happened

	agentID string
	info    *mesos.AgentInfo // with the id; replaced, never changed
	epoch   uint64
	link    link
	// withoutMaster is when the agent lost its registration, or started; zero while it's registered.
	withoutMaster time.Time
	syncs         syncs

	frameworks map[string]*framework
	quota      *Quota
	refusals   loop.Complaints
	sandboxes  map[string][]sandbox // by principal, in the order in which their tasks were forgotten
	removals   map[string]removal   // by directory
	undeleted  map[string]int       // by principal: how many it has in sandboxes and removals
	containers map[string]*container
	undecided  map[string]*group     // by the id of each Authorize effect that is about one of their tasks
	questions  map[string]*question  // by the id of each Authorize effect
	askedWith  map[sharedBytes]int   // the number of questions that use each framework description
	unpaid     map[string]int        // by principal; see countUnpaid
	keepers    map[string]*keepers   // by principal
	unsettled  []*executor           // see settle
	operations map[string]*operation // those that have ended, by UUID, until that's acknowledged
	providers  providers
	deletions  deletions
	unsaved    map[string][]byte    // changes to operations that found the disk full; the next batch includes them
	operating  bool                 // operations are being saved
	machine    resource.Resources   // what the machine has
	reserved   resource.Resources   // what is dynamically reserved, even if it has failed
	revocable  resource.Resources   // what it lends; never saved
	total      resource.Resources   // what the machine has, with its dynamic reservations, and what it lends
	used       resource.Resources   // what tasks hold, without roles; it may be more than total
	free       resource.Resources   // what is left of total, without roles
	released   []resource.Resources // what is still to be subtracted from used
	stale      bool                 // used or free are out of date; see recount
	unfit      Refusal              // zero while the machine can launch tasks
	holdReason string               // see HoldChanged
	drain      *Drain               // nil unless the agent is draining or drained
	exit       *exit                // set once the agent is shutting down
	timers     map[TimerID]time.Duration
	repeating  map[string]time.Duration // by principal: when its repeated updates will all have been sent; see repeatSoon
	ended      map[string][]*task       // by principal: those of removed frameworks, oldest first; see forgetSoon
	counts     counts

	// A step may touch only so many objects: records, effects, and tasks that it visits. If an event needs more, the
	// work continues in later steps, and other events wait until it's done.
	budget  *loop.Budget
	backlog loop.Backlog[numbered]
	busy    bool
	steps   uint64 // the number of steps so far
	current uint64 // the arrival step of the event that the agent most recently began to handle

	ops     []record.Op // of this step
	effects []Effect    // of this step

	onStart []func() // work for Started, queued by recover
	view    view
}

// New returns an Agent that continues where an earlier one stopped, or a new one if rec is zero. Its first event must
// be Started.
func New(cfg Config, rec Recovered, t loop.Time) *Agent {
	cfg = cfg.withDefaults()
	a := &Agent{
		cfg:        cfg,
		budget:     loop.NewBudget(cfg.StepBudget, maxStepBytes),
		now:        t,
		agentID:    rec.AgentID,
		epoch:      rec.Contents.Epoch,
		frameworks: map[string]*framework{},
		quota:      cfg.Quota, sandboxes: map[string][]sandbox{}, removals: map[string]removal{}, undeleted: map[string]int{},
		containers: map[string]*container{},
		undecided:  map[string]*group{}, unpaid: map[string]int{}, keepers: map[string]*keepers{},
		questions: map[string]*question{}, askedWith: map[sharedBytes]int{},
		operations: map[string]*operation{},
		providers:  providers{waiting: map[string]*operation{}},
		machine:    cfg.Resources,
		timers:     map[TimerID]time.Duration{}, repeating: map[string]time.Duration{}, ended: map[string][]*task{},

		withoutMaster: t.Wall,
	}
	a.view.init(a.cfg, t.Wall)
	a.recoverOperations(rec)
	a.setInfo()
	a.recover(rec)
	return a
}

// State returns a snapshot of the state after the last Step. Making one takes milliseconds if an executor with many tasks has changed, so
// a busy caller should run several steps between snapshots.
func (a *Agent) State() *State {
	if a.view.state == nil {
		a.publish()
	}
	return a.view.state
}

// Step handles an event, and returns the effects to carry out, in order. The caller owns the slice. The caller may run several steps in a row,
// but must publish State before it carries out their effects.
func (a *Agent) Step(t loop.Time, ev Event) []Effect {
	a.now, a.view.state = t, nil
	a.budget.Begin()
	a.take(ev)
	effects := a.effects
	if len(a.ops) > 0 {
		// A step's records come first, in a single Append. So if anyone sees a part of what the step did, the next
		// agent will know all of it.
		effects = append([]Effect{Append{Ops: a.ops}}, effects...)
	}
	a.ops, a.effects = nil, nil
	return effects
}

// Touched returns how many objects the last step touched. It never exceeds Config.StepBudget.
func (a *Agent) Touched() int { return a.budget.Touched() }

// Unfinished reports whether the work needs more steps. Until it's done, new events wait.
func (a *Agent) Unfinished() bool { return a.busy }

// Behind returns the number of steps since the oldest unfinished event arrived, including the step in which it arrived. A message from
// the master is also unfinished while it waits for the registration, or for operations that are being saved.
func (a *Agent) Behind() uint64 {
	oldest := a.steps + 1
	if a.busy {
		oldest = a.current
	}
	if len(a.link.held) > 0 {
		oldest = min(oldest, a.link.held[0].step)
	}
	return a.steps + 1 - oldest
}

// numbered is an event with the step in which it arrived.
type numbered struct {
	Event
	step uint64
}

// take handles an event, queues it behind unfinished work, or continues that work.
func (a *Agent) take(ev Event) {
	a.steps++
	timer, _ := ev.(TimerFired)
	switch {
	case timer.ID.Kind == TimerWork:
		a.busy = !a.backlog.Continue(a.budget, a.handle)
	case a.busy:
		a.backlog.Wait(numbered{ev, a.steps})
		return
	default:
		a.handle(numbered{ev, a.steps})
		a.busy = !a.budget.Done()
		a.backlog.Keep(a.budget)
	}
	if a.busy {
		a.emit(SetTimer{ID: TimerID{Kind: TimerWork}})
	}
}

func (a *Agent) handle(ev numbered) {
	a.current = ev.step
	switch e := ev.Event.(type) {
	case Started:
		loop.Each(a.budget, a.onStart, func(do func()) { do() })
		a.onStart = nil
	case MasterConnected:
		a.masterConnected(e)
	case MasterMessage:
		a.masterMessage(e)
	case MasterGone:
		a.masterGone(e)
	case ContainerEvent:
		a.containerEvent(e.Event)
	case TimerFired:
		a.timerFired(e.ID)
	case Synced:
		a.synced(e)
	case Authorized:
		a.authorized(e)
	case SandboxRemoved:
		a.sandboxRemoved(e)
	case VolumesDeleted:
		a.volumesDeleted(e.Sync)
	case DiskUsed:
		a.diskUsed(e.Share)
	case RefusalChanged:
		a.refusalChanged(e.Refusal)
	case HoldChanged:
		a.holdReason = e.Reason
		a.sendRefusal()
	case ResourcesChanged:
		a.resourcesChanged(e.Total)
	case Estimated:
		a.estimated(e)
	case Shutdown:
		a.shutdown(e.Reason, true)
	case ExecutorCall:
		a.executorCall(e)
	case ExecutorGone:
		a.executorGone(e)
	case providerEvent:
		a.providers.events = append(a.providers.events, e)
		a.obey()
	case Resized:
		a.resized(e)
	}
	a.budget.Then(a.settleAll)
	if a.link.refusal == portClashReason {
		a.budget.Then(a.sendRefusal)
	}
}

// setInfo updates the description after the id or the resources have changed.
func (a *Agent) setInfo() {
	a.info = proto.CloneOf(a.cfg.Info)
	a.info.Attributes = append(a.info.Attributes, wire.AttributesToMesos(a.cfg.Contributed)...)
	a.info.Resources = wire.ToMesos(a.machine, wire.Format{RefinedReservations: true})
	if a.agentID != "" {
		a.info.Id = &mesos.AgentID{Value: proto.String(a.agentID)}
	}
}

func (a *Agent) emit(e Effect) {
	a.budget.Touch()
	a.effects = append(a.effects, e)
}

// maxStepBytes ends a step that has written or read this much. The run store copies a step's records, and limits their size.
const maxStepBytes = 4 << 20

func (a *Agent) write(key string, value []byte) {
	a.budget.Weigh(len(value))
	a.budget.Touch()
	a.ops = append(a.ops, record.Op{Key: key, Value: value})
}

func (a *Agent) log(level slog.Level, msg string, attrs ...slog.Attr) {
	a.emit(Log{Level: level, Msg: msg, Attrs: attrs})
}

// complain logs that a principal's task was refused or its check was skipped, unless that has happened too often.
func (a *Agent) complain(level slog.Level, principal, msg string, attrs ...slog.Attr) {
	if attrs, ok := a.refusals.Take(a.now.Mono, principal, attrs); ok {
		a.log(level, msg, attrs...)
	}
}

func (a *Agent) setTimer(id TimerID, after time.Duration) {
	after = max(after, 0)
	a.timers[id] = a.now.Mono + after
	a.emit(SetTimer{ID: id, After: after})
}

func (a *Agent) cancelTimer(id TimerID) {
	if _, set := a.timers[id]; set {
		delete(a.timers, id)
		a.emit(CancelTimer{ID: id})
	}
}

// timerFired ignores timers that were cancelled or set again before they arrived.
func (a *Agent) timerFired(id TimerID) {
	due, set := a.timers[id]
	if !set || a.now.Mono < due {
		return
	}
	delete(a.timers, id)
	switch id.Kind {
	case TimerPing:
		a.pingTimedOut()
	case TimerRegister:
		a.register()
	case TimerSandbox:
		a.expireSandboxes(id.Key, a.cfg.GCDelay)
	case TimerRemoval:
		a.tryRemoval(id.Key)
	case TimerCleanup:
		a.cleanupLate(id.Key)
	case TimerExit:
		a.exitLate()
	case TimerExecutor, TimerResize, TimerHold:
		a.executorTimer(id)
	case TimerResume:
		a.resumeUpdates(a.frameworks[id.Key])
	case TimerForget:
		a.forgetNextBatch(id.Key)
	case TimerOperation:
		a.resendOperation(id.Key)
	default:
		if t := a.taskByKey(id.Key); t != nil {
			a.taskTimer(id.Kind, t)
		}
	}
}

func (a *Agent) taskTimer(kind TimerKind, t *task) {
	switch kind {
	case TimerUpdate:
		a.resend(t)
	case TimerKill:
		a.forceKill(t)
	case TimerCompletion:
		a.completionTimeReached(t)
	case TimerCheck, TimerHealth:
		a.probe(t, kind)
	case TimerReport:
		a.reportChecks(t)
	}
}

// sortedFrameworks returns the frameworks sorted by id. The order of effects must not depend on the order of a map.
func (a *Agent) sortedFrameworks() []*framework {
	out := make([]*framework, 0, len(a.frameworks))
	for _, id := range sortedKeys(a.frameworks) {
		out = append(out, a.frameworks[id])
	}
	return out
}

// eachTask calls do for every task, sorted by framework and task id. That may take several steps.
func (a *Agent) eachTask(do func(*task)) {
	for _, f := range a.sortedFrameworks() {
		loop.Each(a.budget, f.sortedTasks(), do)
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
