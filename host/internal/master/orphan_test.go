package master

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// reportOf returns the registration of an agent that runs everything that it was sent on a connection.
func (r *rig) reportOf(conn ConnID, agent, host string, info *mesos.FrameworkInfo) *linkv1.Register {
	reg, id := registering(agentInfo(agent, host), nil, info), info.GetId().GetValue()
	for _, msg := range r.links[conn] {
		for _, run := range append(msg.GetRunGroup().GetTasks(), msg.GetRunTask()) {
			if run == nil {
				continue
			}
			reg.Tasks = append(reg.Tasks, &linkv1.Task{
				FrameworkId: id, TaskInfo: run.GetTaskInfo(), Proof: run.GetProof(), LatestState: int32(mesos.TaskState_TASK_RUNNING),
			})
			if task := (&Task{Encoded: run.GetTaskInfo()}).Info(); run.GetLaunchExecutor() {
				reg.Executors = append(reg.Executors, &linkv1.Executor{FrameworkId: id, ExecutorInfo: encode(task.GetExecutor()), Proof: run.GetExecutorProof()})
			}
		}
	}
	return reg
}

// While an agent is away, a tenant removes its framework and lets somebody else have the ID. Its tasks keep running.
func TestOrphansOfAReturningAgentCountForTheirRole(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxCompletedFrameworks = 1 })
	r.advance(r.m.cfg.ReregisterTimeout + r.m.cfg.RegistryInterval) // from now on, claims are final
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(of("mallory", "chosen"))
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:4;mem:64;disk:1")}, grouping("e", command("t", agent, "cpus:3"))))
	report := r.reportOf(conn, agent, "h1", of("mallory", id))
	r.step(AgentGone{Conn: conn})
	r.step(Teardown{Framework: id})
	_, next := r.subscribe(of("mallory", ""))
	r.step(Teardown{Framework: next})
	if _, got := r.subscribe(of("other", id)); got != id {
		t.Fatal("the ID isn't free")
	}
	expect := func(when string, want float64) {
		t.Helper()
		allocated, shown := r.mirror.uses[agent+"/"+id].Amount("cpus").Float(), r.m.State().RoleUsage().Roles["*"].Consumed.Get("cpus").Float()
		if free := r.m.State().Agent(agent).Free.Amount("cpus").Float(); allocated != want || shown != want || free != 8-want {
			t.Errorf("%s, the allocator counts %v cpus, the role has %v, and %v are free; want %v in use", when, allocated, shown, free, want)
		}
	}
	for _, when := range []string{"after the agent's return", "after its second return", "after a failover"} {
		if when == "after a failover" {
			r.elect()
		}
		conn = r.connect("instance-h1")
		r.say(conn, report)
		expect(when, 3.1)
	}
	r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	r.say(conn, &linkv1.ExecutorExited{FrameworkId: id, ExecutorId: "e"})
	expect("after they have ended", 0)
}

// A framework can be removed while its agent's tasks are adopted. Then a task is already an orphan when its turn comes.
func TestOrphanThatIsAdoptedAgainKeepsItsPorts(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(of("web", ""))
	const uses = "cpus:1;ports:[31000-31000]"
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, uses)}, command("t", agent, uses)))
	report := r.reportOf(conn, agent, "h1", of("web", id))
	report.Tasks = append(report.Tasks, report.Tasks...) // reporting the task twice also adopts it twice
	r.step(AgentGone{Conn: conn})
	r.step(Teardown{Framework: id})
	r.say(r.connect("instance-h1"), report)
	if used := r.m.State().Agent(agent).Used(); used.Amount("cpus").Float() != 1 || used.Amount("ports").Float() != 1 {
		t.Errorf("the orphan uses %s", used)
	}
}

// A task ends before its framework is removed, so it isn't an orphan. Its agent repeats the update after the framework's ID gets a new owner.
func TestNewOwnerGetsNoUpdatesOfEndedTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxCompletedFrameworks = 1 })
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(of("shop", "chosen"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1")}, command("t", agent, "cpus:1")))
	u := update(id, agent, "t", 1, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED)
	u.Principal = []byte("shop")
	r.say(conn, u)
	r.step(Teardown{Framework: id})
	_, next := r.subscribe(of("shop", ""))
	r.step(Teardown{Framework: next})
	stream, got := r.subscribe(of("mallory", id))
	if got != id {
		t.Fatal("the ID isn't free")
	}
	r.say(conn, u)
	r.step(ReadAgentMessage(conn, r.cfg.Epoch, toMaster(u)).bare())
	if got := r.statuses(stream); len(got) > 0 {
		t.Errorf("mallory got %v", got)
	}
	if sent := r.links[conn]; sent[len(sent)-1].GetAcknowledge() == nil {
		t.Error("the master hasn't acknowledged the update")
	}
}

// An acknowledgement gets lost, so two agents report the same task ID after a failover, and the running task becomes an orphan. If a small task
// could get its ID, the large one would drop out of the books when its agent reconnects.
func TestLaunchCannotReplaceOrphan(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	connA, a := r.agent("h1")
	connB, b := r.agent("h2")
	stream, id := r.subscribe(of("mallory", ""))
	launch := func(agent, uses string) {
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, uses)}, command("x", agent, uses)))
	}
	finish := func() {
		r.say(connA, update(id, a, "x", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		r.call(id, stream, acking(a, "x", 1))
	}
	launch(a, "cpus:1")
	finish()
	launch(b, "cpus:6")
	reportA, reportB := r.reportOf(connA, a, "h1", of("mallory", id)), r.reportOf(connB, b, "h2", of("mallory", id))
	reportA.Tasks[0].LatestState = int32(mesos.TaskState_TASK_FINISHED)

	r.failOver()
	connA = r.connect("instance-h1")
	r.say(connA, reportA)
	r.say(r.connect("instance-h2"), reportB)
	stream, _ = r.subscribe(of("mallory", id))
	finish()
	launch(b, "cpus:1")
	r.say(r.connect("instance-h2"), reportB)
	if used := r.m.State().Agent(b).Used(); used.Amount("cpus").Float() != 6 {
		t.Errorf("the master counts %s, but the task has 6 cpus", used)
	}
}

// A task's last update is repeated while its framework launches another task with that ID, and is removed.
func TestRepeatedUpdateDoesNotEndALaterOrphan(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(of("mallory", ""))
	launch := func() (end *linkv1.StatusUpdate) {
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:6")}, command("x", agent, "cpus:6")))
		end = update(id, agent, "x", 1, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED)
		end.NextLaunch = r.m.nextLaunch + 1
		return end
	}
	first := launch()
	r.say(conn, first)
	r.call(id, stream, acking(agent, "x", 1))
	second := launch()
	r.step(Teardown{Framework: id})
	if r.say(conn, first); r.m.State().Agent(agent).Used().IsEmpty() {
		t.Error("the master no longer counts the second task")
	}
	if r.say(conn, second); !r.m.State().Agent(agent).Used().IsEmpty() {
		t.Error("the master still counts the second task after its end")
	}
}
