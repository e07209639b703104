//go:build linux

package hostile

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// A tenant uses up all limits on what an agent reads when it restarts. The agent comes back within the limit for its memory, and serves
// a bystander. Tasks, updates and frameworks share one budget, so the tenant fills it in several ways, with a restart for each.
//
// Only -exact reaches the limits, which takes about ten minutes. The time of a restart has no target, so the test only logs it.
func TestEverythingAtARestart(t *testing.T) {
	c := configure(t, cluster.Site{
		Resources: "cpus:1000;mem:1000000;disk:10000", Agent: `executor_shutdown_grace_period = "100ms"`,
		Allocator: `config { allocation_interval = "50ms" }`,
	})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {"shop": {"roles": ["shop"], "users": ["nobody"]},
		"mallory": {"roles": ["mallory"], "users": ["nobody"], "reserve": true}}}`)
	c.Start()
	h := &hoard{t: t, c: c, a: c.Agents[0], bystander: cluster.Subscribe(t, c, as(shop))}
	h.bystander.Run(cluster.Sleeper("stays"))
	h.others++
	h.bystander.StepAside()
	h.processes, h.usual = cluster.ProcessesOf(t, h.bystander.Latest("stays")), h.a.PeakMemory()

	own := h.subscribe()
	own.StartAcknowledging()
	h.leaveContainers(own)
	h.leaveOperations(own)
	h.failTasks(own, scaled(10_000), 0) // their sandboxes stay
	h.awaitTasks(h.running)
	for _, way := range []struct {
		name string
		fill func(*cluster.Framework)
	}{
		{"small updates", func(f *cluster.Framework) { h.leaveUpdates(f, 0, scaled(4000)) }},
		{"updates with labels", func(f *cluster.Framework) { h.leaveUpdates(f, 990, scaled(200)) }},
		{"frameworks", h.leaveFrameworks},
		{"ended tasks", func(f *cluster.Framework) { h.failTasks(f, scaled(mostTasks)-h.running, 6) }},
	} {
		f := h.subscribe()
		way.fill(f)
		h.failTasks(f, scaled(mostTasks)-h.tasks(), 0) // the agent also records those that it refuses
		h.restart(way.name)
		h.release(f)
	}
}

// mostTasks is a little less than the tasks that a principal can have on an agent, because executors count, too.
const mostTasks = 9900

// scaled returns how much of a limit the test uses.
func scaled(limit int) int {
	if *exact {
		return limit
	}
	return limit/200 + 1
}

// hoard is what a tenant has left on an agent.
type hoard struct {
	t       *testing.T
	c       *cluster.Cluster
	a       *cluster.Agent
	ids     int                  // how many were given out
	longIDs bool                 // whether they're as long as possible, also in JSON
	running int                  // tasks that stay for the whole test
	away    []*cluster.Framework // see leaveFrameworks

	bystander *cluster.Framework
	processes []leak.Process // of its task
	others    int            // how many tasks it has
	usual     int            // the agent's memory without the tenant, in MB
}

// restart kills the agent and starts it again. The bystander's task must still be there, and a new one must start.
func (h *hoard) restart(name string) {
	tasks, before := h.tasks(), h.a.PeakMemory()-h.usual
	all := tasks + h.others
	h.a.Kill()
	began := time.Now()
	h.c.Restart(h.a)
	registered := time.Since(began)
	h.bystander.StepBack()
	h.bystander.Run(cluster.Sleeper(h.newID()))
	h.others++
	took, cpu := time.Since(began), cpuSeconds(h.t, h.a.PID())
	h.bystander.StepAside()
	h.agentAPI(shop).Must(cluster.ContainerCall(launchSession, h.bystander.ContainerOf("stays")+"."+h.newID(), cluster.Running("true")), http.StatusOK, "")
	if s := h.bystander.Latest("stays"); s.GetState() != mesos.TaskState_TASK_RUNNING || slices.ContainsFunc(h.processes, func(p leak.Process) bool { return !p.Same() }) {
		h.t.Errorf("%s: the bystander's task has ended: %v", name, s)
	}
	grown := h.a.PeakMemory() - h.usual
	h.t.Logf("%s, %d tasks: registered after %v, a new task ran after %v and %.1fs of CPU time, agent +%d MB (+%d MB before)",
		name, tasks, registered.Round(time.Millisecond), took.Round(time.Millisecond), cpu, grown, before)
	if want := fmt.Sprintf("tasks=%d dropped=0", all); !strings.Contains(h.a.Output(), want) {
		h.t.Errorf("%s: the agent's log doesn't contain %q", name, want)
	}
	if grown > maxMemory {
		h.t.Errorf("%s: the agent took %d MB more memory; the limit is %d MB", name, grown, maxMemory)
	}
}

func cpuSeconds(t *testing.T, pid int) float64 {
	p, _ := procfs.NewProc(pid) // Stat fails, too
	stat, err := p.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return stat.CPUTime()
}

// release frees the tenant's budget.
func (h *hoard) release(f *cluster.Framework) {
	f.Teardown()
	for _, f := range h.away {
		cluster.Ask(h.t, http.MethodPost, h.c.Address, "/api/v1", cluster.JSON.Media,
			fmt.Appendf(nil, `{"type":"TEARDOWN","teardown":{"framework_id":{"value":%q}}}`, f.ID.GetValue()), mallory.Header()...)
	}
	h.away = nil
	h.awaitTasks(h.running)
}

// subscribe returns a new framework of the tenant, which gets no offers yet and acknowledges nothing.
func (h *hoard) subscribe() *cluster.Framework {
	f := cluster.Subscribe(h.t, h.c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.NotAcknowledging)
	f.StepAside()
	return f
}

func (h *hoard) agentAPI(who cluster.Login) cluster.AgentAPI {
	return cluster.AgentAPI{T: h.t, Address: h.a.Address, Header: who.Header()}
}

func (h *hoard) newID() string {
	if h.ids++; h.longIDs {
		return fmt.Sprintf("%s%05d", strings.Repeat("<", 250), h.ids)
	}
	return fmt.Sprint(h.ids)
}

// tasks returns how many tasks the tenant has, without those whose end is acknowledged.
func (h *hoard) tasks() int {
	var state struct {
		Lists map[string][]struct{} `json:"get_tasks"`
	}
	r := cluster.Ask(h.t, http.MethodPost, h.c.Address, "/api/v1", cluster.JSON.Media, []byte(`{"type":"GET_TASKS"}`), h.c.Site.Operator.Header()...)
	if err := json.Unmarshal([]byte(r.Body), &state); err != nil {
		h.t.Fatal(err)
	}
	return len(state.Lists["tasks"]) - h.others
}

func (h *hoard) awaitTasks(n int) {
	cluster.Eventually(h.t, fmt.Sprintf("the tenant has %d tasks", n), func() error {
		if got := h.tasks(); got != n {
			return fmt.Errorf("it has %d", got)
		}
		return nil
	})
}

// newTasks returns tasks that request little.
func (h *hoard) newTasks(n int, changes ...cluster.Change) (tasks []*mesos.TaskInfo) {
	changes = append(changes, cluster.Resources(cluster.Scalar("cpus", 0.01), cluster.Scalar("mem", 32)))
	for range n {
		tasks = append(tasks, cluster.Shell(h.newID(), "exec sleep 100000", changes...))
	}
	return tasks
}

func emptyLabels(n int) *mesos.Labels {
	return &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, n)}
}

// leaveContainers starts tasks, executors and nested containers. Most of the nested ones have ended, but aren't removed.
func (h *hoard) leaveContainers(f *cluster.Framework) {
	f.StepBack()
	defer f.StepAside()
	h.running = scaled(500)
	tasks := h.newTasks(h.running)
	f.Run(tasks[scaled(50):]...)
	for _, task := range tasks[:scaled(50)] {
		f.LaunchGroup(cluster.DefaultExecutor(h.newID()), task)
	}
	for n := range scaled(1024) {
		name := f.ContainerOf(tasks[n%len(tasks)].GetTaskId().GetValue()) + "." + h.newID()
		ends := n < scaled(1024)-scaled(256)
		command := map[bool]string{true: "true", false: "exec sleep 100000"}[ends]
		h.agentAPI(mallory).Must(cluster.ContainerCall(launchContainer, name, cluster.Running(command)), http.StatusOK, "")
	}
}

// leaveOperations reserves and unreserves, and acknowledges none of that.
func (h *hoard) leaveOperations(f *cluster.Framework) {
	f.StepBack()
	defer f.StepAside()
	disk := cluster.Edited(cluster.Disk(1), func(r *mesos.Resource) {
		r.Role, r.Reservation = &mallory.Principal, &mesos.Resource_ReservationInfo{Principal: &mallory.Principal}
	})
	batch := min(scaled(10_000)/2*2, 200)
	for range scaled(10_000) / batch {
		var all []*mesos.Offer_Operation
		for range batch / 2 {
			all = append(all, cluster.Reserve(disk), cluster.Unreserve(disk))
		}
		ids := f.Begin(f.OfferWith(cluster.Disk(1)), all...)
		if s := f.OperationEnd(ids[batch-1]); s.GetState() != mesos.OperationState_OPERATION_FINISHED {
			h.t.Fatal(s)
		}
	}
}

// failing makes a task fail as early as possible after it gets a sandbox.
func failing(labels int) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Labels = emptyLabels(labels)
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{Name: new("missing")}}}
	}
}

// failTasks launches failing tasks, and waits for an update of each.
func (h *hoard) failTasks(f *cluster.Framework, n, labels int) {
	f.StepBack()
	defer f.StepAside()
	for tasks := range slices.Chunk(h.newTasks(n, failing(labels)), 500) {
		f.Launch(tasks...)
		for _, task := range tasks {
			s := f.AwaitStatus(task.GetTaskId().GetValue(), "an update", func(*mesos.TaskStatus) bool { return true })
			if s.GetSource() == mesos.TaskStatus_SOURCE_MASTER && !strings.Contains(s.GetMessage(), masterFull) {
				h.t.Fatal(s)
			}
		}
	}
}

// leaveUpdates launches n tasks, fills each one's queue of updates, and ends them. It stops when the agent is full.
func (h *hoard) leaveUpdates(f *cluster.Framework, labels, n int) {
	const perExecutor = 900
	perCall := min(40, 3000/(labels+1))
	f.StepBack()
	defer f.StepAside()
	for all := range slices.Chunk(h.newTasks(n), perExecutor) {
		p := f.Puppet(h.a, h.newID())
		p.Run()
		for tasks := range slices.Chunk(all, perCall) {
			f.LaunchIn(p.Info, tasks...)
			refused := h.awaitStaging(f, tasks)
			for range len(tasks) - refused {
				p.Await(executorv1.Event_LAUNCH)
			}
			if p.Subscribe(allUpdates(tasks, labels)...); h.awaitStaging(f, nil)+refused > 0 {
				return
			}
		}
	}
}

// awaitStaging waits until only the given tasks are staging, except for those that the agent refuses. It returns how many it has refused.
func (h *hoard) awaitStaging(f *cluster.Framework, tasks []*mesos.TaskInfo) (refused int) {
	cluster.Eventually(h.t, "the agent has caught up", func() error {
		refused = 0
		for _, task := range tasks {
			if strings.Contains(f.Latest(task.GetTaskId().GetValue()).GetMessage(), agentFull) {
				refused++
			}
		}
		var m map[string]float64
		if err := cluster.GetJSON(h.a.Address, "/metrics/snapshot", &m, h.c.Site.Operator.Header()...); err != nil {
			return err
		}
		if n := int(m["slave/tasks_staging"]); n != len(tasks)-refused {
			return fmt.Errorf("%d tasks are staging, want %d", n, len(tasks)-refused)
		}
		return nil
	})
	return refused
}

// allUpdates returns enough updates to fill each task's queue.
func allUpdates(tasks []*mesos.TaskInfo, labels int) (all []*mesos.TaskStatus) {
	for _, task := range tasks {
		for range 48 {
			s := cluster.Status(task.GetTaskId().GetValue(), mesos.TaskState_TASK_RUNNING)
			s.Labels = emptyLabels(labels)
			all = append(all, s)
		}
		all = append(all, cluster.Status(task.GetTaskId().GetValue(), mesos.TaskState_TASK_FINISHED))
	}
	return all
}

// leaveFrameworks leaves frameworks with the largest description, each with an ended task. It stops when the master is full.
func (h *hoard) leaveFrameworks(own *cluster.Framework) {
	h.failTasks(own, 1, 0)
	h.redescribe(own)
	for range scaled(2000) {
		f := cluster.NewFramework(h.t, h.c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.NotAcknowledging)
		f.Info.FailoverTimeout, f.Info.Labels = new(3600.0), h.largeLabel()
		if err := f.Subscribe(); err != nil {
			if !strings.Contains(err.Error(), masterFull) {
				h.t.Error(err)
			}
			break
		}
		f.Launch(h.newTasks(1, failing(0))...)
		f.Disconnect()
		h.away = append(h.away, f)
	}
	// The agent also reads replaced records until it compacts its log. The first round shows when it does.
	longest := int64(0)
	for size := h.logSize(); size >= longest; size = h.logSize() {
		longest = size
		h.redescribe(own)
	}
	for h.logSize() < longest*9/10 {
		h.redescribe(own)
	}
}

func (h *hoard) largeLabel() *mesos.Labels {
	return &mesos.Labels{Labels: []*mesos.Label{{Key: new(fmt.Sprintf("%*s", 31<<10, h.newID()))}}}
}

// redescribe gives a framework a new description of the largest size.
func (h *hoard) redescribe(f *cluster.Framework) {
	f.Info.Id, f.Info.Labels = f.ID, h.largeLabel()
	err := f.Send(&scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{
		FrameworkInfo: f.Info, SuppressedRoles: []string{mallory.Principal},
	}})
	if r, ok := errors.AsType[*cluster.RefusalError](err); !ok || r.Status != http.StatusOK {
		h.t.Fatal(err)
	}
}

// logSize returns the size of the newest log of the agent's records.
func (h *hoard) logSize() int64 {
	logs, _ := filepath.Glob(filepath.Join(h.a.WorkDir(), "run", "*.log"))
	if len(logs) == 0 {
		h.t.Fatal("the agent has no log")
	}
	info, err := os.Stat(logs[len(logs)-1])
	if err != nil {
		return 0 // a newer one has just replaced it
	}
	return info.Size()
}
