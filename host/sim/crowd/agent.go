package crowd

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"path"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// agent is a simulated agent. The link calls its methods one at a time.
type agent struct {
	crowd    *Crowd
	client   *link.Client
	info     *mesos.AgentInfo
	register *linkv1.Register // without frameworks and tasks
	conn     string
	epoch    uint64 // in which it is registered, or 0

	frameworks map[string]*framework
}

type framework struct {
	id              string
	info, principal []byte
	tasks           map[string]*task
}

type task struct {
	id     string
	report *linkv1.Task
	// waiting has the states that aren't acknowledged. Only the first has been sent.
	waiting []mesos.TaskState
	// pings counts those since the first of them was sent.
	pings int
}

func newAgent(c *Crowd, r *linkv1.Register) (*agent, error) {
	a := &agent{crowd: c, info: &mesos.AgentInfo{}, register: r, frameworks: map[string]*framework{}}
	if err := proto.Unmarshal(r.GetAgentInfo(), a.info); err != nil {
		return nil, fmt.Errorf("decode a simulated agent: %w", err)
	}
	for _, info := range r.GetFrameworkInfos() {
		a.framework(info)
	}
	for _, t := range r.GetTasks() {
		a.frameworks[t.GetFrameworkId()].tasks[t.GetExecutorId()] = &task{id: t.GetExecutorId(), report: t}
	}
	c.tasks.Add(int64(len(r.GetTasks())))
	r.FrameworkInfos, r.Tasks = nil, nil
	return a, nil
}

// framework returns the framework with a description, and adds it if it's new.
func (a *agent) framework(encoded []byte) *framework {
	for _, f := range a.frameworks {
		if bytes.Equal(f.info, encoded) {
			return f
		}
	}
	info := &mesos.FrameworkInfo{}
	_ = proto.Unmarshal(encoded, info) // the master checks it
	id := info.GetId().GetValue()
	if a.frameworks[id] == nil {
		a.frameworks[id] = &framework{id: id, principal: []byte(info.GetPrincipal()), tasks: map[string]*task{}}
	}
	a.frameworks[id].info = encoded
	return a.frameworks[id]
}

// Hello implements link.Agent.
func (a *agent) Hello() *linkv1.Hello {
	return &linkv1.Hello{AgentId: a.info.GetId().GetValue(), Instance: a.register.GetHttpAddress()}
}

// Welcomed implements link.Agent.
func (a *agent) Welcomed(conn, _ string, _ uint64, _ *linkv1.Welcome) {
	a.conn = conn
	r := proto.CloneOf(a.register)
	for _, f := range a.frameworks {
		r.FrameworkInfos = append(r.FrameworkInfos, f.info)
		for _, t := range f.tasks {
			r.Tasks = append(r.Tasks, t.report) // it doesn't change until the master has answered
		}
	}
	a.client.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: r}})
}

// Gone implements link.Agent.
func (a *agent) Gone(string) {
	if a.epoch != 0 {
		a.crowd.count(a.epoch, -1)
	}
	a.epoch = 0
}

// Received implements link.Agent.
func (a *agent) Received(conn string, msg *linkv1.ToAgent) {
	switch body := msg.GetBody().(type) {
	case *linkv1.ToAgent_Registered:
		a.registered(body.Registered.GetAgentId(), msg.GetEpoch())
	case *linkv1.ToAgent_Refused:
		a.client.Redial(conn)
	case *linkv1.ToAgent_Ping:
		a.client.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Pong{Pong: &linkv1.Pong{Number: body.Ping.GetNumber()}}})
		a.repeat(false)
	case *linkv1.ToAgent_UpdateFramework:
		a.repeat(true)
	case *linkv1.ToAgent_RunTask:
		a.run(body.RunTask)
	case *linkv1.ToAgent_KillTask:
		if t := a.task(body.KillTask.GetFrameworkId(), body.KillTask.GetTaskId()); t != nil && t.running() {
			a.reach(t, mesos.TaskState_TASK_KILLED)
		}
	case *linkv1.ToAgent_Acknowledge:
		a.acknowledged(body.Acknowledge)
	case *linkv1.ToAgent_ShutdownFramework:
		if f := a.frameworks[body.ShutdownFramework.GetFrameworkId()]; f != nil {
			for _, t := range f.tasks {
				if t.running() {
					a.reach(t, mesos.TaskState_TASK_KILLED)
				}
			}
			a.repeat(true) // now the master acknowledges them
		}
	}
}

func (a *agent) registered(id string, epoch uint64) {
	if a.info.GetId().GetValue() != id {
		a.info.Id = &mesos.AgentID{Value: &id}
		a.register.AgentInfo = encode(a.info)
	}
	a.epoch = epoch
	a.crowd.count(epoch, 1)
}

func (a *agent) task(framework, id string) *task {
	if f := a.frameworks[framework]; f != nil {
		return f.tasks[id]
	}
	return nil
}

func (t *task) running() bool {
	return t.report.GetLatestState() == int32(mesos.TaskState_TASK_RUNNING)
}

func (a *agent) run(r *linkv1.RunTask) {
	f, info := a.framework(r.GetFrameworkInfo()), &mesos.TaskInfo{}
	_ = proto.Unmarshal(r.GetTaskInfo(), info) // the master has checked it
	if a.crowd.OnLaunch != nil {
		a.crowd.OnLaunch(a.info.GetHostname(), info)
	}
	id := info.GetTaskId().GetValue()
	t := &task{id: id, report: &linkv1.Task{FrameworkId: f.id, TaskInfo: r.GetTaskInfo(), ExecutorId: id, Proof: r.GetProof()}}
	f.tasks[id] = t
	a.crowd.tasks.Add(1)
	a.reach(t, mesos.TaskState_TASK_STARTING)
	a.reach(t, mesos.TaskState_TASK_RUNNING)
	switch path.Base(info.GetCommand().GetValue()) {
	case "true":
		a.reach(t, mesos.TaskState_TASK_FINISHED)
	case "false":
		a.reach(t, mesos.TaskState_TASK_FAILED)
	}
}

// reach changes a task's state. The update waits until the earlier ones are acknowledged.
func (a *agent) reach(t *task, state mesos.TaskState) {
	t.report.LatestState = int32(state)
	if t.waiting = append(t.waiting, state); len(t.waiting) == 1 {
		a.sendNext(t)
	}
}

func (a *agent) sendNext(t *task) {
	uuid := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), rand.Uint64()), rand.Uint64())
	uuid[6] = uuid[6]&0x0f | 0x40 // the version of random UUIDs
	t.report.StatusUpdateState, t.report.StatusUpdateUuid, t.pings = int32(t.waiting[0]), uuid, 0
	t.report.Statuses = append(t.report.Statuses, encode(&mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &t.id}, State: &t.waiting[0], Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(), AgentId: a.info.GetId(),
		ExecutorId: &mesos.ExecutorID{Value: &t.id}, Timestamp: new(float64(time.Now().UnixMicro()) / 1e6), Uuid: uuid,
	}))
	a.send(t.report, false)
}

func (a *agent) send(t *linkv1.Task, repeat bool) {
	a.client.Send(a.conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{
		FrameworkId: t.FrameworkId, ExecutorId: t.ExecutorId, Status: t.Statuses[len(t.Statuses)-1], Uuid: t.StatusUpdateUuid, LatestState: t.LatestState,
		Principal: a.frameworks[t.FrameworkId].principal, Repeat: repeat,
	}}})
}

// repeat sends the updates again that aren't acknowledged. Unless all is set, it's called for each ping. Pings stand in for a real
// agent's timers, whose intervals double.
func (a *agent) repeat(all bool) {
	for _, f := range a.frameworks {
		for _, t := range f.tasks {
			if t.pings++; len(t.waiting) > 0 && (all || t.pings&(t.pings-1) == 0) {
				a.send(t.report, true)
			}
		}
	}
}

func (a *agent) acknowledged(ack *linkv1.Acknowledge) {
	t := a.task(ack.GetFrameworkId(), ack.GetTaskId())
	if t == nil || len(t.waiting) == 0 || !bytes.Equal(t.report.GetStatusUpdateUuid(), ack.GetUuid()) {
		return
	}
	t.waiting, t.report.StatusUpdateUuid = t.waiting[1:], nil
	if len(t.waiting) > 0 {
		a.sendNext(t)
	} else if !t.running() {
		f := a.frameworks[ack.GetFrameworkId()]
		a.crowd.tasks.Add(-1)
		if delete(f.tasks, t.id); len(f.tasks) == 0 {
			delete(a.frameworks, f.id)
		}
	}
}
