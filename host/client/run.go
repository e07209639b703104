package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// failover is how long the framework of Run can be disconnected, so that the master can restart. If this process
	// dies, its task is killed after that time.
	failover = 30 * time.Second
	// killTime is how long Run waits for a killed task to end, in addition to the task's grace period.
	killTime = 30 * time.Second
	// teardownTime is how long Run tries to remove its framework. If that fails, the master does after failover.
	teardownTime = 3 * time.Second
	// unknownPause is how long to wait before asking again about a task that the master doesn't know.
	unknownPause = 5 * time.Second
	// stagingPause is when to ask about a task after its launch. An agent sends no update while it pulls an image or fetches URIs,
	// and the master's TASK_STAGING tells the caller where to find their progress.
	stagingPause = 500 * time.Millisecond
	// unknownTimes is how many times the master may report the task as unknown before it counts as lost. The task's
	// agent may be about to reconnect.
	unknownTimes = 6
)

// Job is one task or one task group to run, with a framework of its own. The functions may be nil.
type Job struct {
	// Framework describes the framework: name, user, role. Run sets failover_timeout if it is missing.
	Framework *mesos.FrameworkInfo
	// Task is the task to run. Its resources must be unreserved scalars. Run uses what is reserved for the role first,
	// and sets the agent.
	Task *mesos.TaskInfo
	// Group replaces Task with a task group. The same holds for its tasks and its executor.
	Group *mesos.Offer_Operation_LaunchGroup
	// Constraints must all be met by the agent.
	Constraints []Constraint
	// Subscribed is called when the framework has an ID.
	Subscribed func(*mesos.FrameworkID)
	// Update is called for each status update, in order.
	Update func(*mesos.TaskStatus)
	// Waiting is called every second while there is no suitable offer.
	Waiting func(since time.Duration)
	// Reconnecting is called when the master is lost, with the time for which Run keeps trying.
	Reconnecting func(limit time.Duration)
	// Ports are the ports of Task. It finds their numbers on the agent in PORT, PORTS, PORT0, PORT1 and so on.
	Ports []Port
	// Bound is called with the numbers of Ports when the task is launched.
	Bound func([]Port)
}

// role returns the role that the task runs in.
func (j Job) role() string {
	if roles := j.Framework.GetRoles(); len(roles) > 0 {
		return roles[0]
	}
	return resource.DefaultRole
}

// ErrKilled means that the task was killed because the caller's context was cancelled.
var ErrKilled = errors.New("the task was killed")

// Run runs a task and returns its last status. It reconnects if the master restarts. If ctx is cancelled, it kills the
// task, waits for its end, and returns the status and ErrKilled.
func (c *Client) Run(ctx context.Context, job Job) (*mesos.TaskStatus, error) {
	r := &runner{client: c, job: job, info: proto.CloneOf(job.Framework), open: map[string]int{}, questions: map[string]*time.Timer{}}
	for _, t := range job.tasks() {
		r.open[t.GetTaskId().GetValue()] = 0
	}
	if r.info.FailoverTimeout == nil {
		r.info.FailoverTimeout = new(failover.Seconds())
	}
	// After ctx is cancelled, the task still has to be killed and the framework removed.
	rest, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	r.stop, r.framework = stop, framework.New(c.Client, framework.Config{Info: r.info, ExplicitAcknowledgements: true})
	var watching sync.WaitGroup
	watching.Go(func() { r.watch(ctx, rest) })
	watching.Go(func() { r.request(rest) })
	err := r.framework.Run(rest, framework.Handlers{
		Subscribed: r.subscribed, Disconnected: r.disconnected, Offer: r.offered, Update: r.updated, Rejected: r.rejected,
	})
	stop(nil)
	watching.Wait()
	switch {
	case len(r.open) > 0:
		return nil, cmp.Or(r.err, err)
	case ctx.Err() != nil && r.result.GetState() != mesos.TaskState_TASK_FINISHED:
		return r.result, ErrKilled
	}
	return r.result, nil
}

// runner runs a Job.
type runner struct {
	client    *Client
	job       Job
	framework *framework.Framework
	stop      context.CancelCauseFunc // makes the framework's Run return

	mu      sync.Mutex
	info    *mesos.FrameworkInfo
	agent   string            // where the task was launched
	away    *time.Timer       // runs while there is no master
	killed  time.Time         // when the tasks were killed
	leaving bool              // whether the framework is being removed
	open    map[string]int    // the tasks that haven't ended, with the number of consecutive reports that they're unknown
	result  *mesos.TaskStatus // of the first task that failed by itself, or else of one that was killed
	err     error
	// requested is set once the allocator has been told what the job waits for.
	requested bool
	// questions has a timer for each task that was launched.
	questions map[string]*time.Timer
}

// watch handles the end of ctx and the passing of time, until rest ends.
func (r *runner) watch(ctx, rest context.Context) {
	for began, done := time.Now(), ctx.Done(); ; {
		select {
		case <-rest.Done():
			return
		case <-done:
			done = nil
		case <-time.After(time.Second):
		}
		r.mu.Lock()
		switch {
		case r.leaving:
		case ctx.Err() != nil:
			r.interrupt(ctx)
		case r.agent == "" && r.connected() && r.job.Waiting != nil:
			r.job.Waiting(time.Since(began))
		}
		r.mu.Unlock()
	}
}

func (r *runner) connected() bool { return r.info.Id != nil && r.away == nil }

// interrupt takes the next step after the end of ctx. It kills the tasks, or lets them go on without this client.
func (r *runner) interrupt(ctx context.Context) {
	limit := killTime + time.Duration(r.job.Task.GetKillPolicy().GetGracePeriod().GetNanoseconds())
	switch {
	case r.agent == "":
		r.leave(ctx.Err())
	case !r.connected():
	case errors.Is(context.Cause(ctx), ErrDetached):
		r.info.FailoverTimeout = new(detachedFor.Seconds())
		r.framework.Send(&scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{
			FrameworkInfo: r.info, SuppressedRoles: r.info.GetRoles(),
		}})
		r.stop(ErrDetached)
	case r.killed.IsZero():
		r.killed = time.Now()
		for id := range r.open {
			r.framework.Kill(id, r.agent)
		}
	case time.Since(r.killed) > limit:
		r.leave(fmt.Errorf("the task is still running %s after it was killed; see `mezzo ps`", limit))
	}
}

// leave removes the framework.
func (r *runner) leave(err error) {
	r.leaving, r.err = true, err
	r.framework.Teardown()
	if !r.connected() {
		r.stop(nil)
	}
	time.AfterFunc(teardownTime, func() { r.stop(nil) })
}

func (r *runner) subscribed(e *scheduler.Event_Subscribed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.away != nil {
		r.away.Stop()
		r.away = nil
		return
	}
	if r.info.Id = e.GetFrameworkId(); r.job.Subscribed != nil {
		r.job.Subscribed(r.info.Id)
	}
}

func (r *runner) disconnected(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.info.Id == nil || r.leaving {
		r.stop(err)
		return
	}
	r.away = time.AfterFunc(failover, func() { r.stop(fmt.Errorf("no master has answered for %s: %w", failover, err)) })
	if r.job.Reconnecting != nil {
		r.job.Reconnecting(failover)
	}
}

// rejected handles the calls whose failure doesn't lead to an update.
func (r *runner) rejected(call *scheduler.Call, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if call.Accept == nil && call.Request == nil && !r.leaving {
		r.leave(err)
	}
}

// offered launches the job with the first suitable offer.
func (r *runner) offered(o *framework.Offer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.agent != "" || r.leaving || !r.job.Fits(o) {
		return
	}
	r.agent, o.Refuse = o.GetAgentId().GetValue(), time.Hour
	r.job.launch(o)
	r.framework.Suppress()
	if r.requested {
		r.framework.Request()
	}
	for id := range r.open {
		r.askLater(id, stagingPause)
	}
}

// askLater asks the master about a task, unless there is an update before.
func (r *runner) askLater(id string, pause time.Duration) {
	r.questions[id] = time.AfterFunc(pause, func() { r.framework.Track(id, r.agent) })
}

func (r *runner) updated(s *mesos.TaskStatus) {
	r.framework.Acknowledge(s) // first, so that the next update doesn't wait for the caller
	r.mu.Lock()
	defer r.mu.Unlock()
	id := s.GetTaskId().GetValue()
	unknown, open := r.open[id]
	if !open {
		return
	}
	r.questions[id].Stop()
	if r.job.Update != nil {
		r.job.Update(s)
	}
	switch state := s.GetState(); {
	case state == mesos.TaskState_TASK_UNKNOWN && unknown+1 < unknownTimes:
		r.open[id]++
		r.killed = time.Time{} // kill it again if it turns up
		r.askLater(id, unknownPause)
	case state == mesos.TaskState_TASK_UNKNOWN || framework.IsTerminal(state):
		harmless := map[mesos.TaskState]int{mesos.TaskState_TASK_KILLED: 1, mesos.TaskState_TASK_FINISHED: 2}
		if r.result == nil || harmless[state] < harmless[r.result.GetState()] {
			r.result = s
		}
		if delete(r.open, id); len(r.open) == 0 {
			r.leave(nil)
		}
	default:
		r.open[id] = 0
	}
}
