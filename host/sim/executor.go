package sim

import (
	"bytes"
	"fmt"
	"slices"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// executor is the program in the container of a custom executor. Each of its tasks is a container that the agent doesn't see.
type executor struct {
	c *container
	// stream is its subscription with the process to, which has confirmed it if subscribed is set.
	stream     agent.CallID
	to         *process
	subscribed bool
	tasks      []*container
	// These aren't acknowledged yet.
	launched []*mesos.TaskInfo
	updates  []*executorv1.Call_Update
}

// runExecutor starts what runs in an executor's own container. Some executors crash, and some never subscribe.
func (c *container) runExecutor() {
	w := c.m.w
	if w.chance(0.3) {
		w.after(w.between(0, 10*time.Second), func() { c.end(int(syscall.SIGKILL), w.chance(0.8)) })
	}
	if !c.spec.Idle && w.chance(0.9) {
		c.executor = &executor{c: c}
		c.executor.keepSubscribed()
	}
}

// keepSubscribed subscribes whenever there is a new agent, and sometimes drops the connection.
func (x *executor) keepSubscribed() {
	w := x.c.m.w
	if !x.c.live() {
		return
	}
	w.after(w.between(0, 2500*time.Millisecond), x.keepSubscribed)
	switch p := x.c.m.process; {
	case p == nil:
	case p != x.to:
		x.to, x.subscribed = p, false
		x.stream = x.call(&executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum(), Subscribe: &executorv1.Call_Subscribe{
			UnacknowledgedTasks: x.launched, UnacknowledgedUpdates: x.updates,
		}})
		p.streams[x.stream] = x
	case !w.calm && w.chance(0.1):
		x.hangUp()
	}
}

func (x *executor) hangUp() {
	x.to.post(agent.ExecutorGone{Stream: x.stream, Container: x.c.id})
	x.to = nil
}

func (x *executor) call(call *executorv1.Call) agent.CallID {
	if x.to == nil {
		return 0
	}
	x.to.calls++
	x.to.post(agent.ExecutorCall{ID: x.to.calls, Container: x.c.id, Call: proto.CloneOf(call)})
	return x.to.calls
}

func (x *executor) handle(e *executorv1.Event) {
	w := x.c.m.w
	if x.subscribed == (e.GetType() == executorv1.Event_SUBSCRIBED) {
		w.violate("executor %s gets %s, but SUBSCRIBED must come first and only once", x.c.id, e.GetType())
	}
	x.subscribed = true
	if (e.GetLaunch() != nil || e.GetLaunchGroup() != nil) && !w.calm && w.chance(0.2) { // it's lost with the connection
		x.hangUp()
		return
	}
	switch e.GetType() {
	case executorv1.Event_LAUNCH:
		x.launch(e.GetLaunch().GetTask())
	case executorv1.Event_LAUNCH_GROUP:
		for _, t := range e.GetLaunchGroup().GetTaskGroup().GetTasks() {
			x.launch(t)
		}
	case executorv1.Event_KILL:
		x.end(e.GetKill().GetTaskId().GetValue(), mesos.TaskState_TASK_KILLED)
	case executorv1.Event_ACKNOWLEDGED:
		a := e.GetAcknowledged()
		x.launched = slices.DeleteFunc(x.launched, func(t *mesos.TaskInfo) bool { return proto.Equal(t.GetTaskId(), a.GetTaskId()) })
		x.updates = slices.DeleteFunc(x.updates, func(u *executorv1.Call_Update) bool { return bytes.Equal(u.GetStatus().GetUuid(), a.GetUuid()) })
	case executorv1.Event_MESSAGE:
		x.call(&executorv1.Call{Type: executorv1.Call_MESSAGE.Enum(), Message: &executorv1.Call_Message{Data: e.GetMessage().GetData()}})
	case executorv1.Event_SHUTDOWN:
		x.c.signal(syscall.SIGTERM)
	}
}

func (x *executor) launch(info *mesos.TaskInfo) {
	w, id := x.c.m.w, info.GetTaskId().GetValue()
	t := &container{m: x.c.m, state: containerRunning, spec: containerizer.Spec{Framework: x.c.spec.Framework, Task: id}}
	w.ledger.containerLaunched(t.m, t)
	for _, r := range info.GetResources() {
		if volume := r.GetDisk().GetPersistence().GetId(); volume != "" && !volumeIDs(x.c.spec.Resources)[volume] {
			w.violate("executor %s gets task %s before its volume %s", x.c.id, id, volume)
		}
	}
	x.tasks, x.launched = append(x.tasks, t), append(x.launched, info)
	x.update(id, mesos.TaskState_TASK_RUNNING)
	if w.chance(0.75) {
		w.after(w.between(0, 4*time.Second), func() { x.end(id, mesos.TaskState_TASK_FINISHED) })
	}
}

func (x *executor) end(id string, state mesos.TaskState) {
	for _, t := range x.tasks {
		if t.spec.Task == id && t.live() {
			t.vanish()
			x.update(id, state)
		}
	}
}

func (x *executor) update(task string, state mesos.TaskState) {
	u := &executorv1.Call_Update{Status: &mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &task}, State: &state, Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(),
		Uuid: fmt.Appendf(nil, "%16s", x.c.m.w.id("u")),
	}}
	x.updates = append(x.updates, u)
	x.call(&executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: u})
}

// endNested ends everything that runs in an executor's container.
func (c *container) endNested() {
	if c.executor != nil {
		for _, t := range c.executor.tasks {
			t.vanish()
		}
	}
	for _, child := range c.m.containers {
		if child.spec.Parent == c.id && child.spec.Parent != "" && child.live() {
			child.destroy()
			child.end(int(syscall.SIGKILL), true)
		}
	}
}

type executorPort agentPorts

// Answer checks the answer to a call. Simulated executors make no mistakes.
func (x *executorPort) Answer(_ agent.CallID, answer agent.Answer) {
	if p := (*process)(x); p.alive() && answer != agent.AnswerAccepted && answer != agent.AnswerUnknown {
		p.w.violate("%s refuses a valid call of an executor with answer %d", p.name, answer)
	}
}

// Send sends an event to an executor.
func (x *executorPort) Send(stream agent.CallID, e *executorv1.Event) {
	p := (*process)(x)
	if to := p.streams[stream]; p.alive() && to != nil && to.to == p && to.stream == stream && to.c.live() {
		to.handle(e)
	}
}

// Close ends an executor's stream.
func (x *executorPort) Close(stream agent.CallID) { delete(x.streams, stream) }

// Resize changes the size of a container, which sometimes fails.
func (x *executorPort) Resize(r agent.Resize) {
	p := (*process)(x)
	if !p.alive() {
		return
	}
	answer := agent.Resized{Container: r.Container}
	c := p.m.container(r.Container)
	switch {
	case c == nil || !p.w.calm && p.w.chance(0.1):
		answer.Err, answer.Overdrawn = `isolator "cgroups": it failed`, p.w.chance(0.5)
	case !p.w.calm && !r.Resources.PersistentVolumes().IsEmpty():
		p.resizeSlowly(c, r.Resources)
		return
	default:
		c.spec.Resources = r.Resources
	}
	p.w.after(p.w.between(0, 30*time.Millisecond), func() { p.post(answer) })
}

// resizeSlowly changes a container's limits at once, and adds the new volumes when they're ready, unless it's hurried first.
func (p *process) resizeSlowly(c *container, size resource.Resources) {
	c.spec.Resources = size.Minus(size.PersistentVolumes().Minus(c.spec.Resources))
	ready := p.w.after(p.w.between(0, 5*time.Second), func() {
		if !p.dead {
			c.spec.Resources, c.hurry = size, nil
			p.post(agent.Resized{Container: c.id})
		}
	})
	c.hurry = func() {
		ready.cancel()
		c.hurry = nil
		p.w.cover.hit("outcome", "resize hurried")
		p.post(agent.Resized{Container: c.id, Hurried: true})
	}
}

// Hurry stops a Resize from waiting for volumes.
func (x *executorPort) Hurry(id string) {
	p := (*process)(x)
	if c := p.m.container(id); p.alive() && c != nil && c.hurry != nil {
		c.hurry()
	}
}

// unsettledExecutors returns what the master, the agent and the machine still disagree about, or "".
func (m *machine) unsettledExecutors(l *leader) string {
	s := m.process.a.State()
	for e := range s.Executors() {
		for _, t := range e.Tasks {
			if !e.CommandTask && t.State == mesos.TaskState_TASK_STAGING {
				return fmt.Sprintf("executor %s hasn't reported on task %s", e.ID, t.ID)
			}
		}
	}
	counted := map[[2]string]bool{}
	for e := range l.state.Executors("") {
		if e.Agent == s.AgentID {
			counted[[2]string{e.Framework, e.ID}] = true
		}
	}
	for _, c := range m.containers {
		if !c.live() || c.spec.Task != "" {
			continue
		}
		f, id := m.w.ledger.byID[c.spec.Framework], [2]string{c.spec.Framework, c.spec.Executor}
		if !counted[id] && !m.w.lostID(f) {
			return fmt.Sprintf("executor %v runs on %s, but %s doesn't count it", id, m.name, l.name)
		}
		delete(counted, id)
		if why := c.unsettledExecutor(s); why != "" {
			return fmt.Sprintf("executor %v on %s %s", id, m.name, why)
		}
	}
	if len(counted) > 0 {
		return fmt.Sprintf("%s counts executors that don't run on %s: %v", l.name, m.name, counted)
	}
	return ""
}

func (c *container) unsettledExecutor(s *agent.State) string {
	for e := range s.Executors() {
		if e.Container != c.id {
			continue
		}
		left := c.spec.Resources
		for _, t := range e.Tasks {
			left = left.Minus(t.Resources)
		}
		switch {
		case c.spec.Idle && len(e.Tasks) == 0:
			return "has no tasks"
		case !left.Equal(e.Resources):
			return "has a container of the wrong size"
		}
		return ""
	}
	return "is unknown to the agent"
}
