package agent

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// answers is a set of the kinds of events that answer the agent's effects.
type answers uint

const (
	decisions answers = 1 << iota
	starts
	subscriptions
	resizes
	reports
	acknowledgements
	exits
	others
)

// tenant is a rig that measures each step, and answers the agent's effects as its master, containers and executors would.
type tenant struct {
	*rig
	shape
	usage
	random      *rand.Rand
	cpus, disks []resource.Resource // its reservations and volumes
	ids         int

	pending    map[answers][]Event
	containers map[string]containerizer.State
	streams    map[CallID]string // the containers of subscriptions
	reserved   []byte
	operations map[string][]byte

	doing                     string
	steps, events, recoveries worst
}

func newTenant(t *testing.T, s shape, random *rand.Rand) *tenant {
	t.Logf("%+v", s)
	x := &tenant{
		shape: s, random: random, pending: map[answers][]Event{}, containers: map[string]containerizer.State{}, streams: map[CallID]string{},
		operations: map[string][]byte{}, steps: worst{}, events: worst{}, recoveries: worst{},
		rig: newRig(t, func(c *Config) {
			c.Resources, c.AuthorizeTasks = parse(t, "cpus:100000;mem:10000000;disk:1000000;ports:[2000-60000]"), s.authorize
		}),
	}
	x.register()
	t.Cleanup(func() {
		x.steps.check(t, "step", maxStepCost)
		x.events.check(t, "event", maxEventCost)
		x.recoveries.check(t, "recovery", maxRecoveryCost)
	})
	return x
}

func (x *tenant) newID() string {
	x.ids++
	return fmt.Sprintf("%016d", x.ids)
}

// send runs and measures all steps of an event.
func (x *tenant) send(ev Event) {
	const stepsPerRound = 50 // a busy loop doesn't publish the state after every step
	var all cost
	what := x.doing + ": " + EventName(ev)
	for next, more := ev, true; more; next, more = (TimerFired{ID: TimerID{Kind: TimerWork}}), x.a.busy {
		c := measure(func() {
			if x.did = x.a.Step(x.now, next); x.a.steps%stepsPerRound == 0 || x.a.Touched() > 100 {
				x.a.Changes()
			}
		})
		if n := x.a.Touched(); n > x.a.cfg.StepBudget {
			x.t.Fatalf("%s: a step touched %d objects", what, n)
		}
		x.steps.note(what, c)
		all = cost{all.bytes + c.bytes, all.cpu + c.cpu}
		x.store()
		for _, e := range x.did {
			x.react(e)
		}
	}
	x.events.note(what, all)
}

func fromMaster(m *linkv1.ToAgent) Event {
	m.Epoch = testEpoch
	return MasterMessage{Conn: testConn, Msg: m}
}

func (x *tenant) later(kind answers, events ...Event) {
	x.pending[kind] = append(x.pending[kind], events...)
}

// answer sends the pending events, and those that they cause, except for some kinds.
func (x *tenant) answer(except answers) {
	for kind := answers(1); kind <= others; kind <<= 1 {
		events := x.pending[kind]
		if kind&except != 0 || len(events) == 0 {
			continue
		}
		x.pending[kind] = nil
		for _, ev := range events {
			x.deliver(ev)
		}
		x.answer(except)
		return
	}
}

func (x *tenant) deliver(ev Event) {
	if e, ok := ev.(ContainerEvent); ok {
		id := e.Event.Container()
		if _, started := e.Event.(containerizer.Started); started {
			if state, there := x.containers[id]; !there || state != containerizer.Unstarted {
				return
			}
			x.containers[id] = containerizer.Running
			x.subscribe(id, nil)
		}
	}
	x.send(ev)
}

func (x *tenant) react(effect Effect) {
	switch e := effect.(type) {
	case Sync:
		if save, ok := e.Op.(SaveOperations); ok {
			x.saveOperations(save)
		}
		x.later(others, Synced{ID: e.ID}, VolumesDeleted{Sync: e.ID})
	case Authorize:
		x.later(decisions, Authorized{Container: e.Container})
	case Launch:
		x.containers[e.Spec.ID] = containerizer.Unstarted
		x.later(starts, ContainerEvent{Event: containerizer.Started{ID: e.Spec.ID, Pid: 42}})
	case Resize:
		x.later(resizes, Resized{Container: e.Container})
	case Stop:
		if !e.Told {
			x.exit(e.Container)
		}
	case Kill:
		x.exit(e.Container)
	case Destroy:
		x.exit(e.Container)
	case RemoveSandbox:
		x.later(others, SandboxRemoved{Directory: e.Directory})
	case SendMaster:
		x.reactAsMaster(e.Msg)
	case SendExecutor:
		x.reactAsExecutor(x.streams[e.Stream], e.Event)
	}
}

func (x *tenant) saveOperations(save SaveOperations) {
	if save.Reserved != nil {
		x.reserved = save.Reserved
	}
	for _, op := range save.Changes {
		if x.operations[op.Key] = op.Value; op.Value == nil {
			delete(x.operations, op.Key)
		}
	}
}

func (x *tenant) reactAsMaster(m *linkv1.ToMaster) {
	switch u, o := m.GetUpdate(), m.GetOperationUpdate(); {
	case u != nil:
		x.later(acknowledgements, fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{
			FrameworkId: u.FrameworkId, TaskId: statusIn(SendMaster{Msg: m}).GetTaskId().GetValue(), Uuid: u.Uuid,
		}}}))
	case o != nil:
		if state := mesos.OperationState(o.GetStatus().GetState()); state != mesos.OperationState_OPERATION_FINISHED {
			x.t.Fatalf("%s: %v: %.300s", x.doing, state, o.GetStatus().GetMessage())
		}
		x.later(acknowledgements, fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_AcknowledgeOperation{AcknowledgeOperation: &linkv1.AcknowledgeOperation{
			OperationUuid: o.OperationUuid, StatusUuid: o.GetStatus().GetUuid(),
		}}}))
	case m.GetRegister().GetLast():
		x.later(others, fromMaster(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{
			AgentId: testAgent, Reregistered: true, PingIntervalNanoseconds: int64(time.Hour), MaxMissedPings: 1000,
		}}}))
	}
}

func (x *tenant) reactAsExecutor(container string, ev *executorv1.Event) {
	switch ev.GetType() {
	case executorv1.Event_LAUNCH:
		x.tell(container, ev.GetLaunch().GetTask().GetTaskId().GetValue(), mesos.TaskState_TASK_RUNNING)
	case executorv1.Event_LAUNCH_GROUP:
		for _, ti := range ev.GetLaunchGroup().GetTaskGroup().GetTasks() {
			x.tell(container, ti.GetTaskId().GetValue(), mesos.TaskState_TASK_RUNNING)
		}
	case executorv1.Event_KILL:
		x.tell(container, ev.GetKill().GetTaskId().GetValue(), mesos.TaskState_TASK_KILLED)
	case executorv1.Event_SHUTDOWN:
		x.exit(container)
	}
}

func (x *tenant) update(task string, state mesos.TaskState) *executorv1.Call_Update {
	return &executorv1.Call_Update{Status: &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &task}, State: &state, Uuid: []byte(x.newID())}}
}

func (x *tenant) tell(container, task string, state mesos.TaskState) {
	x.later(reports, ExecutorCall{ID: 1, Container: container, Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: x.update(task, state)}})
}

// subscribe lets a container subscribe if it has a custom executor.
func (x *tenant) subscribe(container string, updates []*executorv1.Call_Update) {
	if x.kind != customExecutor {
		return
	}
	stream := CallID(len(x.streams) + 2)
	x.streams[stream] = container
	x.later(subscriptions, ExecutorCall{ID: stream, Container: container, Call: &executorv1.Call{
		Type: executorv1.Call_SUBSCRIBE.Enum(), Subscribe: &executorv1.Call_Subscribe{UnacknowledgedUpdates: updates},
	}})
}

// exit ends a container, unless it's gone.
func (x *tenant) exit(id string) {
	state, there := x.containers[id]
	if !there {
		return
	}
	delete(x.containers, id)
	var end containerizer.Event = containerizer.Exited{ID: id, WaitStatus: 15, Known: true}
	if state == containerizer.Unstarted {
		end = containerizer.Failed{ID: id, Message: "destroyed"}
	}
	x.later(exits, ContainerEvent{Event: end}, ContainerEvent{Event: containerizer.Cleaned{ID: id}})
}

// wait advances the clock, and then fires the timers that are due. rig.pass would take too long with thousands of timers.
func (x *tenant) wait(d time.Duration) {
	x.now = x.now.Add(d)
	due := slices.DeleteFunc(slices.Collect(maps.Keys(x.a.timers)), func(id TimerID) bool { return x.a.timers[id] > x.now.Mono || id.Kind == TimerPing })
	slices.SortFunc(due, func(a, b TimerID) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key)) })
	for _, id := range due {
		x.send(TimerFired{ID: id})
	}
}

func (x *tenant) reconnect() {
	x.send(MasterGone{Conn: testConn})
	x.send(MasterConnected{Conn: testConn, Epoch: testEpoch, Welcome: &linkv1.Welcome{MasterId: "M1"}})
	x.answer(^others)
}

func (x *tenant) restart() {
	contents, errs := record.Read(x.values)
	if len(errs) > 0 {
		x.t.Fatalf("records: %v", errs)
	}
	rec := Recovered{AgentID: x.durable, Contents: contents, Reserved: x.reserved, Operations: x.operations}
	clear(x.pending)
	for _, id := range sortedKeys(x.containers) {
		rec.Containers = append(rec.Containers, containerizer.Recovered{ID: id, State: x.containers[id], Pid: 42})
		if x.containers[id] == containerizer.Running {
			x.subscribe(id, nil)
		}
	}
	x.recoveries.note(x.doing, measure(func() {
		x.a = New(x.cfg, rec, x.now)
		x.a.Changes()
	}))
	x.send(Started{})
	x.reconnect()
}
