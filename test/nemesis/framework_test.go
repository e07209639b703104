//go:build linux

package nemesis

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	// masterRecoveryTime is how long after the end of all faults the masters must accept changes and start tasks.
	masterRecoveryTime = 30 * time.Second
	launchPause        = 6 * time.Second
	launcherLane       = "framework's tasks"
)

// launcher is a framework that keeps launching tasks. Each task writes its ID into a file outside its machine, so the test knows what
// has really run.
type launcher struct {
	*game

	info *mesos.FrameworkInfo
	ran  string // the file

	tasksMu sync.Mutex
	tasks   map[string]*task
	// next is when it may launch another task.
	next time.Duration
}

// task is one of the launcher's. Its period lasts until its end is known.
type task struct {
	period

	agent *mesos.AgentID
	host  string
	end   *mesos.TaskStatus
}

func (f *launcher) start() {
	f.tasks, f.ran = map[string]*task{}, cluster.Write(f.t, f.t.TempDir(), "ran", "")
	f.info = cluster.NewFramework(f.t, &cluster.Cluster{}).Info
	f.info.Principal, f.info.FailoverTimeout = &f.admin.name, proto.Float64(leastValue)
	f.client(func(ctx context.Context) {
		for ctx.Err() == nil {
			f.keepSubscribing(ctx)
		}
	})
}

// keepSubscribing returns when the framework needs another client, because the CA has changed.
func (f *launcher) keepSubscribing(ctx context.Context) {
	roots, c := f.roots.Load(), f.admin.connect()
	defer c.Close()
	for backoff.Sleep(ctx, 300*time.Millisecond) == nil && f.roots.Load() == roots {
		if s, err := framework.Subscribe(ctx, c, &scheduler.Call_Subscribe{FrameworkInfo: f.info}); err == nil {
			f.info.Id = s.Subscribed.GetFrameworkId()
			f.follow(ctx, s)
			s.Close()
		}
	}
}

// follow handles events until something fails.
func (f *launcher) follow(ctx context.Context, s *framework.Subscription) {
	for {
		e, err := s.Next()
		for _, o := range e.GetOffers().GetOffers() {
			if err == nil {
				err = cmp.Or(f.reconcile(ctx, s, o.GetHostname()), s.Call(ctx, f.accept(o)))
			}
		}
		if status := e.GetUpdate().GetStatus(); status != nil {
			f.update(status)
			if status.Uuid != nil {
				ack := &scheduler.Call_Acknowledge{AgentId: status.AgentId, TaskId: status.TaskId, Uuid: status.Uuid}
				err = s.Call(ctx, &scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE.Enum(), Acknowledge: ack})
			}
		}
		if err != nil {
			return
		}
	}
}

// reconcile asks about the tasks on a machine. Their launch may have been lost, or the machine may have another agent by now.
func (f *launcher) reconcile(ctx context.Context, s *framework.Subscription, host string) error {
	call := &scheduler.Call_Reconcile{}
	f.tasksMu.Lock()
	for id, t := range f.tasks {
		if t.end == nil && t.host == host {
			call.Tasks = append(call.Tasks, &scheduler.Call_Reconcile_Task{TaskId: &mesos.TaskID{Value: &id}, AgentId: t.agent})
		}
	}
	f.tasksMu.Unlock()
	if len(call.Tasks) == 0 {
		return nil
	}
	return s.Call(ctx, &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: call})
}

func (f *launcher) accept(o *mesos.Offer) *scheduler.Call {
	call := &scheduler.Call_Accept{OfferIds: []*mesos.OfferID{o.GetId()}, Filters: &mesos.Filters{RefuseSeconds: proto.Float64(5)}}
	f.tasksMu.Lock()
	defer f.tasksMu.Unlock()
	if f.now() >= f.next && cluster.Amount(o, "cpus") > 1 && cluster.Amount(o, "mem") > 100 {
		n := len(f.tasks) + 1
		info := cluster.Shell(fmt.Sprint(n), fmt.Sprintf("echo %d >>%q; exec sleep %d", n, f.ran, n%5))
		info.AgentId = o.GetAgentId()
		f.tasks[fmt.Sprint(n)] = &task{period: period{f.now(), forever}, agent: o.GetAgentId(), host: o.GetHostname()}
		f.next = f.now() + launchPause
		call.Operations = []*mesos.Offer_Operation{cluster.Launch(info)}
	}
	return &scheduler.Call{Type: scheduler.Call_ACCEPT.Enum(), Accept: call}
}

func (f *launcher) update(s *mesos.TaskStatus) {
	f.tasksMu.Lock()
	defer f.tasksMu.Unlock()
	id := s.GetTaskId().GetValue()
	switch t := f.tasks[id]; {
	case s.GetState() == mesos.TaskState_TASK_RUNNING && s.Uuid != nil:
		f.note(launcherLane, t.from, nil)
	case !framework.IsTerminal(s.GetState()):
	case t.end == nil, len(t.end.GetUuid()) == 0 && t.end.GetState() == s.GetState():
		t.end, t.to = s, f.now()
	case len(s.GetUuid()) > 0 && !bytes.Equal(s.GetUuid(), t.end.GetUuid()): // repeats and late answers to RECONCILE are fine
		f.breach(runsCount, "the framework's task %s has ended twice: %v, and %v", id, t.end, s)
	}
}

// judge compares what the framework was told with what has happened. A task that has started must finish, unless a fault has harmed it.
func (f *launcher) judge() {
	f.tasksMu.Lock()
	defer f.tasksMu.Unlock()
	runs := map[string]int{}
	for _, id := range strings.Fields(string(content(f.t, f.ran))) {
		runs[id]++
	}
	for id, t := range f.tasks {
		harmed := affects(f.harms, machineNamed(t.host), t.period)
		finished := t.end.GetState() == mesos.TaskState_TASK_FINISHED
		lost := t.end != nil && !finished && runs[id] == 1
		if runs[id] > 1 || finished && runs[id] == 0 || lost && !harmed {
			f.breach(runsCount, "the framework's task %s ran %d times, and ended with %v", id, runs[id], t.end)
		}
	}
}

func (f *launcher) whole(_ context.Context, since time.Duration) error {
	for _, lane := range []string{frameworksLane, launcherLane} {
		i := slices.IndexFunc(f.events(lane), func(e event) bool { return e.from >= since && e.problem == "" })
		if i >= 0 && f.events(lane)[i].to > since+masterRecoveryTime {
			f.breach(strengthReturn, "%s: no success within %s of %s", lane, masterRecoveryTime, f.clock(since))
		}
	}
	return f.succeeded(since, launcherLane)
}

// finish stops the launches, and waits until all tasks have ended.
func (f *launcher) finish(context.Context) error {
	f.tasksMu.Lock()
	defer f.tasksMu.Unlock()
	f.next = forever
	for id, t := range f.tasks {
		if t.end == nil {
			return fmt.Errorf("no end is known of the framework's task %s on %s", id, t.host)
		}
	}
	return nil
}
