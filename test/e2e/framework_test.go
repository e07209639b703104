//go:build linux

package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func mapText[V any](m map[string]V) string { return fmt.Sprint(m) }

func failoverTimeout(d time.Duration) cluster.Option {
	return cluster.With(func(i *mesos.FrameworkInfo) { i.FailoverTimeout = proto.Float64(d.Seconds()) })
}

// If a framework subscribes a second time with the same ID, the first subscription ends with an ERROR event.
func TestFrameworkFailsOver(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	first := cluster.Subscribe(t, c)
	first.Run(cluster.Sleeper("stays"))
	stay := cluster.ProcessesOf(t, first.Await("stays", mesos.TaskState_TASK_RUNNING))
	second := cluster.NewFramework(t, c, cluster.Speaking(cluster.Protobuf))
	second.ID = first.ID
	second.MustSubscribe()
	e := first.AwaitEvent("the first is told", func(e *scheduler.Event) bool { return e.GetType() == scheduler.Event_ERROR })
	if e.GetError().GetMessage() != "Framework failed over" {
		t.Errorf("it is told %q", e.GetError().GetMessage())
	}
	first.AwaitClosed()
	var refused *cluster.RefusalError
	if err := first.Send(&scheduler.Call{Type: scheduler.Call_REVIVE.Enum()}); !errors.As(err, &refused) || refused.Status != http.StatusBadRequest {
		t.Errorf("a call of the first: %v", err)
	}
	if second.ID.GetValue() != first.ID.GetValue() {
		t.Errorf("the ids are %s and %s", first.ID, second.ID)
	}
	allSame(t, stay)
	second.Launch(cluster.Shell("more", "exit 0"))
	second.End("more", "STARTING RUNNING FINISHED")
	second.Kill("stays", -1)
	second.Await("stays", mesos.TaskState_TASK_KILLED)
}

// A framework that reconnects in time keeps its tasks and receives the updates that it missed.
func TestFrameworkComesBack(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f, g := cluster.Subscribe(t, c), newGate(t)
	f.Run(cluster.Sleeper("stays"), cluster.Shell("ends", g.wait()+"exit 5"))
	ends := cluster.InitOf(t, f.Await("ends", mesos.TaskState_TASK_RUNNING))
	f.Disconnect()
	awaitFramework(c, f, func(x listedFramework) bool { return !x.Connected })
	g.open(t)
	gone(t, []int{ends.PID})
	f.Resubscribe()
	back := time.Now()
	f.End("ends", "STARTING RUNNING FAILED")
	checkResumed(t, back)
	f.Kill("stays", -1)
	f.End("stays", "STARTING RUNNING KILLED")
}

// A framework can change its description when it subscribes again, except for its user and checkpointing. The agents
// learn the change.
func TestFrameworkChangesWhileAway(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("stays"))
	f.Info.User, f.Info.Checkpoint, f.Info.Name = proto.String("nobody"), proto.Bool(false), proto.String("another name")
	f.Resubscribe()
	for _, address := range []string{c.Address, c.Agents[0].Address} {
		cluster.Eventually(t, "the framework is another on "+address, func() error {
			var doc struct {
				Frameworks []struct {
					Name, User string
					Checkpoint bool
				}
			}
			if err := cluster.GetJSON(address, "/state", &doc); err != nil || len(doc.Frameworks) != 1 {
				return fmt.Errorf("%v %w", doc, err)
			}
			if x := doc.Frameworks[0]; x.Name != "another name" || x.User != "root" || !x.Checkpoint {
				return fmt.Errorf("it is %+v", x)
			}
			return nil
		})
	}
	// A KILL that names another agent than the task's is not heeded.
	f.MustSend(&scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{
		TaskId: &mesos.TaskID{Value: proto.String("stays")}, AgentId: &mesos.AgentID{Value: proto.String("another")},
	}})
	meanwhile(t, time.Second, "the task runs on", func() error {
		if s := f.Latest("stays"); s.GetState() != mesos.TaskState_TASK_RUNNING {
			return errNotYet(s.GetState().String())
		}
		return nil
	})
	f.Kill("stays", 0)
	f.Await("stays", mesos.TaskState_TASK_KILLED)
}

// checkResumed checks that what was missed since then was told before its time to be repeated had come.
func checkResumed(t *testing.T, since time.Time) {
	t.Helper()
	if d := time.Since(since); d > 8*time.Second {
		t.Errorf("what was missed was told after %v, when it was repeated anyway", d)
	}
}

// listedFramework is what of /frameworks the tests look at.
type listedFramework struct {
	ID        string `json:"id"`
	Active    bool   `json:"active"`
	Connected bool   `json:"connected"`
	Completed bool   `json:"-"`
}

// awaitFramework waits until the master says something of a framework.
func awaitFramework(c *cluster.Cluster, f *cluster.Framework, match func(listedFramework) bool) {
	c.T.Helper()
	cluster.Eventually(c.T, "the framework's state", func() error {
		var list struct {
			Frameworks []listedFramework `json:"frameworks"`
			Completed  []listedFramework `json:"completed_frameworks"`
		}
		if err := c.Get("/frameworks", &list); err != nil {
			return err
		}
		for i := range list.Completed {
			list.Completed[i].Completed = true
		}
		for _, x := range append(list.Frameworks, list.Completed...) {
			if x.ID == f.ID.GetValue() && match(x) {
				return nil
			}
		}
		return fmt.Errorf("it is %+v", list)
	})
}

// A framework that is disconnected for longer than its failover_timeout is removed, and its tasks are killed.
func TestFrameworkStaysAway(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, failoverTimeout(300*time.Millisecond))
	f.Run(cluster.Sleeper("goes"))
	pids := pidsOf(cluster.ProcessesOf(t, f.Await("goes", mesos.TaskState_TASK_RUNNING)))
	f.Disconnect()
	gone(t, pids)
	awaitFramework(c, f, func(x listedFramework) bool { return x.Completed })
	checkRemoved(t, f)
	// One that says nothing is removed at once.
	f = cluster.Subscribe(t, c, cluster.With(func(i *mesos.FrameworkInfo) { i.FailoverTimeout = nil }))
	f.Disconnect()
	awaitFramework(c, f, func(x listedFramework) bool { return x.Completed })
}

func pidsOf(processes []leak.Process) []int {
	var pids []int
	for _, p := range processes {
		pids = append(pids, p.PID)
	}
	return pids
}

// checkRemoved tries to subscribe with the id of a framework that was removed.
func checkRemoved(t *testing.T, f *cluster.Framework) {
	t.Helper()
	err := f.Subscribe()
	if err == nil || err.Error() != "the first event is ERROR: Framework has been removed" {
		t.Errorf("SUBSCRIBE of a removed framework: %v", err)
	}
}

func TestTeardown(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f, other := cluster.Subscribe(t, c), cluster.Subscribe(t, c)
	o := f.Offer(nil)
	if err := f.Accept(o, cluster.Sleeper("goes"), stubborn("goes-too")); err != nil {
		t.Fatal(err)
	}
	var pids []int
	for _, id := range []string{"goes", "goes-too"} {
		pids = append(pids, pidsOf(cluster.ProcessesOf(t, f.Await(id, mesos.TaskState_TASK_RUNNING)))...)
	}
	f.Teardown()
	f.AwaitClosed()
	gone(t, pids)
	awaitFramework(c, f, func(x listedFramework) bool { return x.Completed })
	checkRemoved(t, f)
	checkWholeOffers(t, other, 1)
}

// A new master doesn't know of a teardown. If the agent is killed, too, it still ends the tasks, and the framework doesn't come back.
func TestTeardownSurvivesCrashes(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "8s"`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(stubborn("goes"))
	readied(t, c, f, "goes", "ready")
	pids := pidsOf(cluster.ProcessesOf(t, f.Latest("goes")))
	f.Teardown()
	other := cluster.Subscribe(t, c)
	other.Run(cluster.Sleeper("stays")) // the agent saves in order, so now it has saved the teardown
	c.Master.Kill()
	a.Kill()
	c.Master.Start()
	a.Start()
	c.Wait()
	gone(t, pids)
	var list struct{ Frameworks []listedFramework }
	if err := c.Get("/frameworks", &list); err != nil {
		t.Fatal(err)
	}
	if len(list.Frameworks) != 1 || list.Frameworks[0].ID != other.ID.GetValue() {
		t.Errorf("the frameworks are %+v, want only %s", list.Frameworks, other.ID.GetValue())
	}
}

// Declined resources aren't offered again until the filter ends or the framework revives.
func TestOffersAreFiltered(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	none := func() error {
		if offers := f.Offers(); len(offers) > 0 {
			return fmt.Errorf("offers %v", offers)
		}
		return nil
	}
	f.Decline(f.Offer(nil), time.Hour)
	meanwhile(t, 2500*time.Millisecond, "declined resources are not offered", none)
	f.Revive()
	f.Decline(f.Offer(nil), 0)
	o := f.Offer(nil)
	f.Suppress()
	f.Decline(o, 0)
	meanwhile(t, 2500*time.Millisecond, "a suppressed framework gets no offers", none)
	f.Revive()
	// Without a word about filters it is for 5 seconds.
	o, declined := f.Offer(nil), time.Now()
	f.MustSend(&scheduler.Call{Type: scheduler.Call_DECLINE.Enum(), Decline: &scheduler.Call_Decline{
		OfferIds: []*mesos.OfferID{o.GetId(), {Value: proto.String("never-made")}},
	}})
	f.Offer(nil)
	if d := time.Since(declined); d < 4*time.Second || d > 20*time.Second {
		t.Errorf("what was declined was offered again after %v", d)
	}
}

// Tasks that are invalid or don't fit the offer are rejected one by one.
func TestInvalidTasks(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	f.Run(cluster.Sleeper("taken"))
	tooLong := strings.Repeat("x", 256)
	invalid := map[string]*mesos.TaskInfo{
		"too-many-cpus": cluster.Shell("too-many-cpus", "true", cluster.Resources(cluster.Scalar("cpus", 400), cluster.Scalar("mem", 32))),
		"too-much-mem":  cluster.Shell("too-much-mem", "true", cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("mem", 1e9))),
		"nothing":       cluster.Shell("nothing", "true", cluster.Resources()),
		"unheard-of":    cluster.Shell("unheard-of", "true", cluster.Resources(cluster.Scalar("cpus", 0.1), cluster.Scalar("unicorns", 1))),
		"negative":      cluster.Shell("negative", "true", cluster.Resources(cluster.Scalar("cpus", -1))),
		"taken":         cluster.Shell("taken", "true"),
		"a/b":           cluster.Shell("a/b", "true"),
		"..":            cluster.Shell("..", "true"),
		tooLong:         cluster.Shell(tooLong, "true"),
	}
	tasks := []*mesos.TaskInfo{cluster.Shell("valid", "exit 0"), cluster.Shell(tooLong[1:], "exit 0")}
	for _, task := range invalid {
		tasks = append(tasks, task)
	}
	if err := f.Accept(f.Offer(nil), tasks...); err != nil {
		t.Fatal(err)
	}
	f.End("valid", "STARTING RUNNING FINISHED")
	f.End(tooLong[1:], "STARTING RUNNING FINISHED")
	f.Launch(cluster.Shell("valid", "exit 0")) // it has been completed: its id may come again
	awaitCount(f, "valid", 6)
	for id := range invalid {
		s := f.Await(id, mesos.TaskState_TASK_ERROR)
		if s.GetReason() != mesos.TaskStatus_REASON_TASK_INVALID || s.GetSource() != mesos.TaskStatus_SOURCE_MASTER || len(s.GetUuid()) > 0 || s.GetMessage() == "" {
			t.Errorf("%s: %v", id, s)
		}
	}
	f.Kill("taken", 0)
	f.Await("taken", mesos.TaskState_TASK_KILLED)
	checkWholeOffers(t, f, 1)
}
