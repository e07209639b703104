package agent

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// described is what an executor has that its framework has described with an ExecutorInfo. A custom executor is a program of the
// framework, which gets its tasks through the executor API. The default executor has no process: its container is empty, and
// the agent launches a nested container for each task.
type described struct {
	info         []byte // without the values of secrets
	custom       bool
	source, user string
	trusts       runas.Trusts // as for a task
	choice       runas.Choice
	resources    resource.Resources // its own
	held         bool               // they are in Agent.used
	grace        time.Duration      // for a shutdown; negative if not set
	asked        *mesos.ContainerInfo
	mapped       resource.Ranges // the machine's ports that lead to its container
	tokenKey     []byte
	proof        []byte // of the master that launched it
	size         int    // the memory that its principal is charged for, without tasks
	history      int    // the same for its completed tasks
	inherited    int    // the same for its first task; see chargeFirstTask

	first   *mesos.TaskInfo // describes its container, with secrets, until that is launched
	image   string          // of its first group's first task, until then
	allowed bool            // to be launched
	queue   []*group        // the tasks that wait for it, oldest first
	used    bool            // it has reported on a task

	gpus   resource.Scalar // that its container got when it was launched
	sized  sizing          // what its container has
	sizing *sizing         // what a Resize has asked for; nil if none is under way

	attempted resource.Resources // by the last Resize that has failed

	tasksSum resource.Resources // see ofTasks
	released []*task            // ended tasks that tasksSum still includes
	beyond   map[string]float64 // see beyondRequests; nil after a change
	checked  sizing             // see hasMappedPorts

	memoryGrace memoryGrace
	evicted     string // why; see evict
	unpaid      bool   // see countUnpaid

	overdrawn bool            // the last Resize found that it uses too much; limitKept resets this
	granted   resource.Scalar // see taskMemory
	memory    taskMemory      // what it adds to its principal's keepers

	stream     CallID // 0 without a subscription
	recovered  bool   // an earlier agent has launched it
	subscribed bool   // at some time since the agent started

	stop      stop
	stage     stage
	status    int // the wait status, or -1
	unsettled bool
}

// stage is how far the end of an executor has come. The numbers are stored on disk.
type stage uint64

const (
	stageAlive    stage = 0
	stageEnded    stage = 1 // and so have its tasks
	stageReported stage = 2 // the master no longer counts it
)

const (
	// keySeparator is in no id.
	keySeparator = `\`
	// executorOverhead estimates the memory that an executor takes besides its description.
	executorOverhead = containerBytes + 8<<10
	// maxExecutorTasks is how many tasks an executor can have at a time.
	maxExecutorTasks = 1000
	// Readers can see so many completed tasks of an executor, as in Mesos, unless they're large.
	maxCompletedTasks, maxCompletedBytes = 200, 2 << 20
	// maxShutdownGrace limits how long an executor may take to end.
	maxShutdownGrace = time.Hour
)

// newExecutorKey returns a key for one run of an executor. An id can be used again while the tasks of the last run still wait for
// acknowledgements. Newer keys sort first.
func (a *Agent) newExecutorKey(id string) string {
	return fmt.Sprintf("%s%s%016x%016x", id, keySeparator, math.MaxInt64-a.now.Wall.UnixNano(), a.cfg.Random.Uint64())
}

// addExecutor adds a custom or default executor without a container.
func (a *Agent) addExecutor(f *framework, key string, info *mesos.ExecutorInfo, s stage) *executor {
	e := &executor{
		framework: f, key: key, id: info.GetExecutorId().GetValue(), name: info.GetName(), labels: info.GetLabels(),
		described: &described{
			info: encode(info), custom: info.GetType() != mesos.ExecutorInfo_DEFAULT, asked: proto.CloneOf(info.GetContainer()),
			grace: -1, status: -1, stage: s, source: info.GetSource(), //nolint:staticcheck // deprecated, and still what clients see
		},
	}
	if g := info.GetShutdownGracePeriod(); g != nil {
		e.grace = min(max(time.Duration(g.GetNanoseconds()), 0), maxShutdownGrace)
	}
	e.resources, _ = wire.FromMesos(info.GetResources()) // the master has checked them
	e.size, e.mapped = executorSize(info), mappedPorts(e.asked)
	a.charge(f, e.size+a.watchSize())
	f.executors[key] = e
	if s != stageReported {
		f.current[e.id] = e
	}
	if s == stageAlive {
		a.hold(e.resources, &e.held)
	}
	a.unsettle(e)
	return e
}

func executorSize(info *mesos.ExecutorInfo) int {
	wrapped, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(&mesos.TaskInfo{Executor: info}) // it has just been decoded
	return executorOverhead + sizeOf(wrapped)
}

func (f *framework) currentExecutors() []*executor {
	var all []*executor
	for _, id := range sortedKeys(f.current) {
		all = append(all, f.current[id])
	}
	return all
}

// eachExecutor calls do for every executor that the master counts. That may take several steps.
func (a *Agent) eachExecutor(do func(*executor)) {
	for _, f := range a.sortedFrameworks() {
		if len(f.current) > 0 {
			loop.Each(a.budget, f.currentExecutors(), do)
		}
	}
}

// eachLiveTask calls do for each of the tasks that hasn't ended when its turn comes.
func (a *Agent) eachLiveTask(tasks []*task, do func(*task)) {
	loop.Each(a.budget, slices.Clone(tasks), func(t *task) {
		if !terminal(t.state) {
			do(t)
		}
	})
}

func (e *executor) idle() bool {
	return !slices.ContainsFunc(e.tasks, func(t *task) bool { return !terminal(t.state) })
}

// takesTasks reports whether an executor isn't ending.
func (e *executor) takesTasks() bool {
	return e.stage == stageAlive && e.stop == 0 && e.container != nil && e.container.phase <= phaseRunning
}

// starting reports whether an executor's container is being authorized or launched.
func (e *executor) starting() bool {
	return e.stage == stageAlive && e.container != nil && e.container.phase < phaseRunning
}

func (e *executor) timer(kind TimerKind) TimerID { return TimerID{Kind: kind, Key: e.container.id} }

// unsettle makes the agent look at an executor again, once it's done with the current event.
func (a *Agent) unsettle(e *executor) {
	a.touch(e)
	if !e.unsettled {
		e.unsettled = true
		a.unsettled = append(a.unsettled, e)
	}
}

func (a *Agent) settleAll() {
	if len(a.unsettled) == 0 {
		return
	}
	a.budget.Do(func() bool {
		if len(a.unsettled) == 0 {
			a.unsettled = nil
			return true
		}
		e := loop.Pop(&a.unsettled)
		e.unsettled = false
		a.settle(e)
		a.limitKept(e)
		return false
	})
}

// settle takes the next step in the life of an executor, if there is one to take.
func (a *Agent) settle(e *executor) {
	e.subtractReleased() // so that the ended tasks can be freed
	a.refundFirstTask(e)
	a.refuseSuccessor(e)
	switch {
	case e.framework.executors[e.key] != e:
	case a.countUnpaid(e):
		a.evict(e, "its principal has too many executors without tasks and without 32 MB of their own")
	case e.stage != stageAlive:
		a.settleEnded(e)
	case e.container.phase > phaseRunning:
	case e.stop <= stopShutdown && e.getsLostDisk():
		a.noteEviction(e, "it was about to get the MOUNT disk of a task that has ended")
		a.destroyExecutor(e, stopOverdrawn)
	case a.drain != nil && e.custom && e.evicted == "" && e.container.phase == phaseRunning && e.idle():
		a.evict(e, "the agent is being drained")
	case e.idle() && (!e.custom || !e.used):
		if a.endIdle(e); e.custom && a.lingers(e) {
			a.resize(e)
		}
	case a.lingers(e):
		a.resize(e)
	case e.stop != 0:
	case e.container.phase < phaseRunning && e.lacksGPUsOrPorts(e.needs()): // otherwise, it would start with what others have by then
		a.evict(e, lostGPUsOrPorts)
	case e.container.phase == phaseAuthorizing:
		if e.allowed && e.next() != nil && !a.holdBack(e) {
			a.launchExecutor(e)
		}
	case e.container.phase == phaseLaunching:
		a.settleLaunching(e)
	case e.container.phase == phaseRunning:
		if a.resize(e) && (!e.custom || e.stream != 0) {
			a.deliverQueue(e)
		}
	}
}

// settleLaunching takes the resources of ended tasks from an executor that is being launched. It only grows once it has started.
func (a *Agent) settleLaunching(e *executor) {
	switch needs := e.needs(); {
	case e.sizing != nil:
	case !needs.resources.Contains(e.sized.resources):
		a.resize(e)
	case !e.custom && e.sized.equal(needs): // their containers are prepared while the executor's starts
		a.deliverQueue(e)
	}
}

// startExecutor adds the executor of a launch, and asks whether it may run.
func (a *Agent) startExecutor(x *arrival, first *linkv1.RunTask) *executor {
	f, t, ti := x.framework, x.tasks[0], x.infos[0]
	e := a.addExecutor(f, a.newExecutorKey(ti.GetExecutor().GetExecutorId().GetValue()), ti.GetExecutor(), stageAlive)
	if e.proof, e.trusts = first.ExecutorProof, runas.OnlyAsUser; e.custom && !x.atomic {
		e.trusts = t.trusts
	}
	c := a.addContainer(e, nil)
	if e.allowed = !a.cfg.AuthorizeTasks; !e.allowed {
		a.authorize(c.id, f, first, encode(runas.Judged(ti)), e.trusts, x.amounts)
	}
	_ = taskinfo.GiveSecrets(ti, t.secrets) // it worked when the task arrived
	e.first, t.first = runas.Executor(ti), true
	if i := image(cmp.Or(ti.GetContainer(), a.cfg.DefaultContainer)); i != nil && x.atomic {
		e.image = i.Name
	}
	e.role, e.user = t.facts.role(), runas.Task(e.first, x.user, a.cfg.TaskUser)
	for e.custom && len(e.tokenKey) < 32 {
		part := a.randomUUID()
		e.tokenKey = append(e.tokenKey, part[:]...)
	}
	a.recordExecutor(e)
	return e
}

func (a *Agent) executorAuthorized(e *executor, answer Authorized) {
	if s := answer.refusal(len(e.queue) > 0 && e.queue[0].atomic); s != nil {
		a.finishExecutor(e, s)
		return
	}
	e.allowed, e.trusts = true, e.trusts&^answer.Refused
	a.unsettle(e)
}

func (a *Agent) launchExecutor(e *executor) {
	c, ti := e.container, e.first
	if ti.Container == nil {
		ti.Container = a.defaultContainer(c)
	}
	c.phase, e.first, e.sized = phaseLaunching, nil, e.needs()
	e.gpus, e.choice = e.sized.resources.Amount("gpus"), runas.Choose(e.trusts.Best(ti), ti)
	a.recordExecutor(e)
	s := a.spec(c, ti)
	s.Resources, s.Limits, s.Idle = e.sized.resources, e.sized.limits, !e.custom
	s.FirstImage, e.image = e.image, ""
	if e.custom {
		token := TokenClaims{Framework: e.framework.id, Executor: e.id, Container: c.id}.Sign(e.tokenKey)
		s.Socket = a.cfg.ExecutorSocket
		s.Command.Environment = append([]containerizer.Variable{
			{Name: "MESOS_EXECUTOR_AUTHENTICATION_TOKEN", Value: token, Secret: true},
		}, s.Command.Environment...)
		if len(s.Networks) == 0 {
			s.Command.Environment = slices.Insert(s.Command.Environment, 0, containerizer.Variable{Name: "LIBPROCESS_IP", Value: a.cfg.IP})
		}
	}
	a.emit(Launch{Spec: s})
	a.unsettle(e)
}

// keepCompleted keeps what readers need of a task that its executor has just forgotten. Completed tasks never take more than half
// of their principal's memory.
func (a *Agent) keepCompleted(t *task) {
	e, f := t.executor, t.framework()
	if c := t.own; c != nil {
		delete(a.containers, c.id)
		a.keepSandbox(c.record())
	}
	t.group.tasks = slices.DeleteFunc(t.group.tasks, func(other *task) bool { return other == t })
	a.chargeFirstTask(t)
	e.history += t.size
	a.charge(f, t.size)
	n := 0
	for ; n < len(e.completed); n++ {
		if len(e.completed)-n <= maxCompletedTasks && e.history <= maxCompletedBytes && a.quota.room(f.principal) >= a.quota.limit/2 {
			break
		}
		e.history -= e.completed[n].size
		a.charge(f, -e.completed[n].size)
	}
	e.completed = slices.Clone(e.completed[n:])
	a.unsettle(e)
}
