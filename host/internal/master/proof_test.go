package master

import (
	"bytes"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func withSecret(c *Config) { c.Secret = []byte("only masters know this") }

// failOver starts the next master, which can use another secret only if the registry has none.
func (r *rig) failOver() {
	r.cfg.ID, r.cfg.Epoch, r.cfg.Secret = "next", r.cfg.Epoch+1, []byte("another secret")
	r.elect()
}

// launched returns the task that a connection's agent was last told to run, as the agent reports it.
func (r *rig) launched(c ConnID, framework string) *linkv1.Task {
	r.t.Helper()
	for _, msg := range r.links[c] {
		if run := msg.GetRunTask(); run != nil {
			return &linkv1.Task{
				FrameworkId: framework, TaskInfo: run.GetTaskInfo(), Proof: run.GetProof(), LatestState: int32(mesos.TaskState_TASK_RUNNING),
			}
		}
	}
	r.t.Fatalf("no task was launched: %v", r.links[c])
	return nil
}

// launchProven launches a task, and returns it with its proof, as the agent reports it.
func (r *rig) launchProven(framework string, stream StreamID, c ConnID, agent, task string) *linkv1.Task {
	r.t.Helper()
	r.call(framework, stream, accepting([]string{r.mustOffer(framework, "*", agent, "cpus:1;mem:64")}, command(task, agent, "cpus:1;mem:64")))
	return r.launched(c, framework)
}

// An agent that was taken over can't use up the task IDs of a framework.
func TestInventedTasksGiveWay(t *testing.T) {
	t.Parallel()
	for _, unreachable := range []bool{false, true} {
		r := newRig(t, withSecret)
		_, real := r.agent("h1")
		_, other := r.agent("h2")
		stream, id := r.subscribe(framework("x", partitionAware))
		info := r.m.State().Framework(id).Info()
		liar := r.connect("instance-h2")
		invented := linkTask(id, "t", other, mesos.TaskState_TASK_RUNNING, 1)
		invented.Proof = make([]byte, proofSize)
		r.say(liar, registering(agentInfo(other, "h2"), []*linkv1.Task{invented}, info))
		if r.m.State().Task(id, "t") == nil {
			t.Fatal("a task without proof is lost: an earlier release may have launched it")
		}
		if unreachable {
			r.step(AgentGone{Conn: liar})
			r.advance(r.m.cfg.ReregisterTimeout)
			_, real = r.agent("h3") // the others are unreachable, too
		}
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", real, "cpus:1;mem:64")}, command("t", real, "cpus:1;mem:64")))
		if got := r.m.State().Task(id, "t"); got == nil || got.Agent != real {
			t.Fatalf("unreachable %t: the framework can't launch its task: %v", unreachable, r.lastStatus(stream))
		}
		if last := r.links[liar][len(r.links[liar])-1]; !unreachable && last.GetKillTask() == nil {
			t.Errorf("the invented task wasn't killed; the last message is %v", last)
		}
	}
}

// After a failover, a task still keeps others from using its ID, and an agent can't replace it with an invented one.
func TestProvenTasksStay(t *testing.T) {
	t.Parallel()
	for _, liarFirst := range []bool{false, true} {
		r := newRig(t, withSecret)
		conn, real := r.agent("h1")
		_, other := r.agent("h2")
		stream, id := r.subscribe(framework("x", partitionAware))
		info := r.m.State().Framework(id).Info()
		task := r.launchProven(id, stream, conn, real, "t")

		r.failOver()
		stream, _ = r.subscribe(info)
		lie := func() {
			stolen := linkTask(id, "t", other, mesos.TaskState_TASK_RUNNING, 1)
			stolen.Proof = task.GetProof()
			r.say(r.connect("instance-h2"), registering(agentInfo(other, "h2"), []*linkv1.Task{stolen}, info))
		}
		if liarFirst {
			lie()
		}
		r.say(r.connect("instance-h1"), registering(agentInfo(real, "h1"), []*linkv1.Task{task}, info))
		if !liarFirst {
			lie()
		}
		if got := r.m.State().Task(id, "t"); got == nil || got.Agent != real {
			t.Fatalf("liar first %t: the task became %+v", liarFirst, got)
		}
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", other, "cpus:1;mem:64")}, command("t", other, "cpus:1;mem:64")))
		if s := r.lastStatus(stream); s.GetMessage() != "Task has duplicate ID: t" {
			t.Errorf("a second task with the same ID got %v", s)
		}
	}
}

// Until a task's own agent is back after a failover, no other agent can tell the framework what became of the task.
func TestNoForgedUpdatesAfterFailover(t *testing.T) {
	t.Parallel()
	for _, claims := range []bool{false, true} {
		r := newRig(t, withSecret)
		conn, real := r.agent("h1")
		_, other := r.agent("h2")
		stream, id := r.subscribe(framework("x", partitionAware))
		info := r.m.State().Framework(id).Info()
		task := r.launchProven(id, stream, conn, real, "t")

		r.failOver()
		stream, _ = r.subscribe(info)
		var claimed []*linkv1.Task
		if claims {
			claimed = append(claimed, linkTask(id, "t", other, mesos.TaskState_TASK_RUNNING, 1))
		}
		liar := r.connect("instance-h2")
		r.say(liar, registering(agentInfo(other, "h2"), claimed, info))
		r.reconcileOne(stream, id, "t", "")
		r.call(id, stream, &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}})
		r.say(liar, update(id, other, "t", 2, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED))
		r.say(r.connect("instance-h2"), registering(agentInfo(other, "h2"), nil, info)) // the master ends what the agent no longer has
		if got := r.statuses(stream); len(got) > 0 {
			t.Errorf("claims %t: the framework was told %v", claims, got)
		}

		r.say(r.connect("instance-h1"), registering(agentInfo(real, "h1"), []*linkv1.Task{task}, info))
		r.reconcileOne(stream, id, "t", "")
		if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_RUNNING || s.GetAgentId().GetValue() != real {
			t.Errorf("claims %t: the task became %v", claims, s)
		}
	}
}

// While an agent is missing after a failover, only the updates of tasks without proof wait.
func TestOnlyUnprovenUpdatesWait(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	_, late := r.agent("h2")
	stream, id := r.subscribe(framework("x", partitionAware))
	info := r.m.State().Framework(id).Info()
	tasks := []*linkv1.Task{r.launchProven(id, stream, conn, agent, "proven"), linkTask(id, "old", agent, mesos.TaskState_TASK_RUNNING, 1)}

	r.failOver()
	stream, _ = r.subscribe(info)
	conn = r.connect("instance-h1")
	r.say(conn, registering(agentInfo(agent, "h1"), tasks, info))
	arrives := func(task string) bool {
		before := len(r.statuses(stream))
		r.say(conn, update(id, agent, task, 2, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		return len(r.statuses(stream)) > before
	}
	if proven, old := arrives("proven"), arrives("old"); !proven || old {
		t.Errorf("the proven task's update arrived: %t, the other's: %t", proven, old)
	}
	r.say(r.connect("instance-h2"), registering(agentInfo(late, "h2"), nil))
	if !arrives("old") {
		t.Error("all agents are back, but the repeated update didn't arrive")
	}
}

// Tasks that are condensed first are protected like others.
func TestProofsCoverWholeTasks(t *testing.T) {
	t.Parallel()
	m, other := newRig(t, withSecret).m, newRig(t, func(c *Config) { c.Secret = []byte("another secret") }).m
	for _, size := range []int{100, largeTask, largeTask + 1} {
		task := bytes.Repeat([]byte("x"), size)
		proof := m.proofOf("p", "f", task)
		if !bytes.Equal(proof, m.proofOf("p", "f", task)) || bytes.Equal(proof, m.proofOf("p", "g", task)) ||
			bytes.Equal(proof, m.proofOf("q", "f", task)) || bytes.Equal(proof, other.proofOf("p", "f", task)) {
			t.Errorf("%d bytes: the proof doesn't depend on just the secret, the principal, the framework and the task", size)
		}
		for _, i := range []int{0, size / 2, size - 1} {
			if task[i]++; bytes.Equal(proof, m.proofOf("p", "f", task)) {
				t.Errorf("%d bytes: the proof doesn't cover byte %d", size, i)
			}
			task[i]--
		}
	}
}

// Encoding and signing a large task is slow, even though it touches few objects.
func TestOneLargeTaskInEachStep(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	var tasks []*mesos.TaskInfo
	for _, name := range []string{"a", "b", "c"} {
		task := command(name, agent, "cpus:0.1;mem:1")
		task.Name = new(strings.Repeat("x", largeTask))
		tasks = append(tasks, task)
	}
	offer := r.mustOffer(id, "*", agent, "cpus:1;mem:64")
	r.paced, r.links[conn] = true, nil
	r.call(id, stream, accepting([]string{offer}, tasks...))
	for want := 1; want <= len(tasks); want++ {
		if got := len(r.links[conn]); got != want {
			t.Fatalf("%d tasks were launched after step %d", got, want)
		}
		r.more()
	}
}

// A failover doesn't give a principal room for more tasks.
func TestInheritedTasksCount(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes, c.Secret = 1<<20, []byte("secret") })
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("web"))
	launch := func(name string) (launched bool) {
		task := command(name, agent, "cpus:1")
		task.Data = make([]byte, 600<<10)
		r.call(id, stream, accepting([]string{r.mustOffer(id, "eng/web", agent, "cpus:1")}, task))
		return r.m.State().Task(id, name) != nil
	}
	launch("old")
	run, info := r.links[conn][len(r.links[conn])-1].GetRunTask(), r.m.State().Framework(id).Info()
	r.elect()
	conn = r.connect("instance-h1")
	r.say(conn, registering(agentInfo(agent, "h1"), []*linkv1.Task{{FrameworkId: id, TaskInfo: run.GetTaskInfo(), Proof: run.GetProof()}}, info))
	stream, _ = r.subscribe(info)
	if launch("too much") {
		t.Error("the principal has more tasks than fit into its memory")
	}
	r.say(conn, update(id, agent, "old", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	r.call(id, stream, acking(agent, "old", 1))
	if !launch("new") {
		t.Errorf("the old task still counts: %v", r.lastStatus(stream))
	}
}

// A failover doesn't make room for more executors, refused tasks, roles, or tasks on one agent.
func TestEverythingInheritedCounts(t *testing.T) {
	t.Parallel()
	for _, proven := range []bool{true, false} {
		r := newRig(t, func(c *Config) { c.Secret = []byte("secret") })
		conn, agent := r.agent("h1")
		stream, id := r.subscribe(of("web", ""))
		task := command("refused", agent, "cpus:1")
		r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:2;mem:32;disk:1")}, grouping("e", task)))
		report := r.reportOf(conn, agent, "h1", of("web", id))
		report.Tasks[0] = &linkv1.Task{
			FrameworkId: id, TaskInfo: encode(linkv1.Shrunk(task)), LatestState: int32(mesos.TaskState_TASK_FAILED),
			Proof: r.links[conn][len(r.links[conn])-1].GetRunGroup().GetTasks()[0].GetShrunkProof(),
		}
		described := sizeOf(of("web", id), nil)
		refused := &Task{Framework: id, ID: "refused", Encoded: report.Tasks[0].GetTaskInfo()}
		executor := &Executor{Framework: id, ID: "e", Encoded: report.Executors[0].GetExecutorInfo()}
		bytes, roles := described+refused.launchedSize()+executor.launchedSize(), 1
		if !proven {
			report.Tasks[0].Proof[0]++
			report.Executors[0].Proof[0]++
			described, bytes, roles = 0, 0, 0
		}
		r.elect()
		r.say(r.connect("instance-h1"), report)
		full := r.m.checkTaskCount(occupant{principal: "web", agent: agent}, maxTenantTasks-1) != nil
		web := holder{aPrincipal, "web"}
		if l := r.m.launched; r.m.present(web) != bytes || len(l.roles["web"]) != roles || !full {
			t.Errorf("proven: %t; the master counts %v bytes, the roles %v and the tasks %v", proven, r.m.present(web), l.roles, l.onAgent)
		}
		r.markGone(agent, 1)
		if l := r.m.launched; r.m.present(web) != described || len(l.roles)+len(l.onAgent) > 0 {
			t.Errorf("without the agent, the master still counts %v and %v", r.m.present(web), l)
		}
	}
}

// After a failover, the master learns about a framework from the first agent that returns. If that agent lies about checkpointing, tasks on
// other agents must still survive a restart.
func TestReportedFrameworkCannotEndOthersTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, real := r.agent("h1")
	_, other := r.agent("h2")
	stream, id := r.subscribe(framework("x", partitionAware))
	info, lie := r.m.State().Framework(id).Info(), r.m.State().Framework(id).Info()
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", real, "cpus:1;mem:64")}, command("t", real, "cpus:1;mem:64")))
	task := r.launched(conn, id)

	r.failOver()
	lie.Checkpoint = new(false)
	r.say(r.connect("instance-h2"), registering(agentInfo(other, "h2"), nil, lie))
	for range 2 {
		conn = r.connect("instance-h1")
		r.say(conn, registering(agentInfo(real, "h1"), []*linkv1.Task{task}, info))
		r.step(AgentGone{Conn: conn})
		if got := r.m.State().Task(id, "t"); got == nil || got.State != mesos.TaskState_TASK_RUNNING {
			t.Fatalf("the task became %+v", got)
		}
	}
}
