package driver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"
	"uuid"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

const (
	maxEvent = 64 << 20
	// An agent that has restarted waits only a few seconds for its executors.
	firstAgentRetry, lastAgentRetry = 10 * time.Millisecond, 250 * time.Millisecond
)

// executorSide is MesosExecutorDriver.
type executorSide struct {
	*Driver
	agent agent

	registered, connected bool
	// An agent that restarts is told what it hasn't acknowledged.
	tasks   map[string]*mesos.TaskInfo
	updates []*executor.Call_Update
}

// NewExecutor returns a MesosExecutorDriver. Its settings are in the environment.
func NewExecutor() *Driver {
	d := newDriver()
	d.side = &executorSide{Driver: d, tasks: map[string]*mesos.TaskInfo{}}
	return d
}

func (e *executorSide) configure() (err error) {
	e.agent, err = findAgent()
	return err
}

func (*executorSide) leave(bool) {}

func (e *executorSide) run(ctx context.Context) {
	retry := backoff.Backoff{First: firstAgentRetry, Last: lastAgentRetry}
	for deadline := time.Now().Add(max(e.agent.recovery, patience)); ; {
		err := e.subscribe(ctx)
		if ctx.Err() != nil {
			return
		}
		if e.disconnect() {
			e.log.Warn("agent disconnected", "error", err, "waiting", e.agent.recovery)
			deadline = time.Now().Add(e.agent.recovery)
		}
		if refused(err) != nil || !time.Now().Before(deadline) {
			e.log.Error("agent lost; shutting down", "error", err)
			e.shutDown()
			return
		}
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// refused returns the agent's answer if there is no point in trying again.
func refused(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok && r.status < http.StatusInternalServerError &&
		r.status != http.StatusTooManyRequests && !strings.Contains(r.text, "Executor is not subscribed") {
		return r
	}
	return nil
}

// disconnect reports whether the executor was connected.
func (e *executorSide) disconnect() (was bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	was, e.connected = e.connected, false
	if was && e.agent.recovery > 0 {
		e.callback("disconnected")
	}
	return was
}

// shutDown makes the last callback. The executor can send updates until its grace period ends. Then the process exits, because
// there may be no agent to kill it.
func (e *executorSide) shutDown() {
	e.callback("shutdown")
	e.callbacks.close()
	time.AfterFunc(e.agent.grace, func() {
		e.log.Error("executor still runs after its grace period; exiting", "grace", e.agent.grace)
		os.Exit(1)
	})
}

// subscribe handles events until the stream ends.
func (e *executorSide) subscribe(ctx context.Context) error {
	e.mu.Lock()
	replay := &executor.Call_Subscribe{UnacknowledgedTasks: slices.Collect(maps.Values(e.tasks)), UnacknowledgedUpdates: slices.Clone(e.updates)}
	e.mu.Unlock()
	body, err := e.agent.post(ctx, &executor.Call{Type: executor.Call_SUBSCRIBE.Enum(), Subscribe: replay})
	if err != nil {
		return err
	}
	defer body.Close()
	for records := recordio.NewReader(body, maxEvent); ; {
		record, err := records.Next()
		if err != nil {
			return err
		}
		event := &executor.Event{}
		if err := proto.Unmarshal(record, event); err != nil {
			return fmt.Errorf("parse event: %w", err)
		}
		e.handle(event)
	}
}

func (e *executorSide) handle(event *executor.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch event.GetType() {
	case executor.Event_SUBSCRIBED:
		if s := event.GetSubscribed(); e.registered {
			e.callback("reregistered", s.GetAgentInfo())
		} else {
			e.callback("registered", s.GetExecutorInfo(), s.GetFrameworkInfo(), s.GetAgentInfo())
		}
		e.registered, e.connected = true, true
	case executor.Event_LAUNCH:
		task := event.GetLaunch().GetTask()
		e.tasks[task.GetTaskId().GetValue()] = task
		e.callback("launchTask", task)
	case executor.Event_LAUNCH_GROUP:
		e.fail("MesosExecutorDriver can't run task groups; use the operation LAUNCH")
	case executor.Event_KILL:
		e.callback("killTask", event.GetKill().GetTaskId())
	case executor.Event_ACKNOWLEDGED:
		delete(e.tasks, event.GetAcknowledged().GetTaskId().GetValue())
		e.forget(event.GetAcknowledged().GetUuid())
	case executor.Event_MESSAGE:
		e.callback("frameworkMessage", event.GetMessage().GetData())
	case executor.Event_SHUTDOWN:
		e.shutDown()
	case executor.Event_ERROR:
		e.fail(event.GetError().GetMessage())
	}
}

func (e *executorSide) forget(id []byte) {
	e.updates = slices.DeleteFunc(e.updates, func(u *executor.Call_Update) bool { return bytes.Equal(u.GetStatus().GetUuid(), id) })
}

func (e *executorSide) call(method string, a *arguments) error {
	var call *executor.Call
	switch method {
	case "sendStatusUpdate":
		status, id := one[mesos.TaskStatus](a, 0), uuid.New()
		status.Uuid, status.Source, status.Timestamp = id[:], mesos.TaskStatus_SOURCE_EXECUTOR.Enum(), now()
		status.ExecutorId, status.AgentId = &mesos.ExecutorID{Value: &e.agent.executor}, nil
		call = &executor.Call{Type: executor.Call_UPDATE.Enum(), Update: &executor.Call_Update{Status: status}}
	case "sendFrameworkMessage":
		call = &executor.Call{Type: executor.Call_MESSAGE.Enum(), Message: &executor.Call_Message{Data: a.bytes(0)}}
	default:
		return errNoMethod
	}
	if a.err == nil {
		e.outbox.push(func(ctx context.Context) { e.deliver(ctx, call) })
	}
	return a.err
}

// deliver repeats a call until the agent has accepted or refused it.
func (e *executorSide) deliver(ctx context.Context, call *executor.Call) {
	if call.Update != nil {
		e.mu.Lock()
		e.updates = append(e.updates, call.Update)
		e.mu.Unlock()
	}
	for retry := (backoff.Backoff{First: firstAgentRetry, Last: lastAgentRetry}); ; {
		body, err := e.agent.post(ctx, call)
		if err == nil {
			_ = body.Close() // it's empty
			return
		}
		r := refused(err)
		_, answered := errors.AsType[*refusal](err)
		if r != nil || call.Message != nil && !answered { // a message may get lost, but must not arrive twice
			e.log.Warn("call dropped", "call", call.GetType(), "error", err)
			e.rejected(call.Update, r)
			return
		}
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// rejected aborts the driver after an invalid update. Otherwise the framework might wait for the task's end forever.
func (e *executorSide) rejected(u *executor.Call_Update, why *refusal) {
	if u == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forget(u.GetStatus().GetUuid())
	if why.status != http.StatusForbidden { // not for a task that is unknown, or has already ended
		e.fail(fmt.Sprintf("send the status of task %q: %v", u.GetStatus().GetTaskId().GetValue(), why))
	}
}

func now() *float64 { return new(float64(time.Now().UnixMicro()) / 1e6) }
