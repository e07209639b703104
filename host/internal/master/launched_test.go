package master

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// entitled reports whether the agent would get an identity token for a task or an executor, if it asked at now + after.
func (r *rig) entitled(agent, framework, task, executor string, after time.Duration) bool {
	_, decode := r.m.State().Launched(agent, framework, task, executor, r.now.Wall.Add(after))
	return decode != nil
}

func killOf(task string) *scheduler.Call {
	return &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: taskID(task)}}
}

// After a failover, an agent reports a task that has already ended, with valid proof that a master launched it. The new leader
// can't tell that the task has ended, but the framework can, and kills it. From then on, the agent gets no identity
// tokens for the task, even if it ignores the kill.
func TestEndedTaskThatAnAgentReportsAgain(t *testing.T) {
	t.Parallel()
	for _, atOnce := range []bool{true, false} {
		r := newRig(t, withSecret)
		conn, agent := r.agent("h1")
		stream, id := r.subscribe(framework("x", partitionAware))
		info := r.m.State().Framework(id).Info()
		task := r.launchProven(id, stream, conn, agent, "t")
		r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		if r.entitled(agent, id, "t", "", 0) {
			t.Fatal("a task that has ended entitles its agent")
		}

		r.failOver()
		stream, _ = r.subscribe(info)
		if !atOnce { // the agent first registers without the task, and reports it only later
			r.say(r.connect("instance-h1"), registering(agentInfo(agent, "h1"), nil, info))
		}
		r.say(r.connect("instance-h1"), registering(agentInfo(agent, "h1"), []*linkv1.Task{task}, info))
		if atOnce {
			r.call(id, stream, &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}})
		}
		if told := r.statuses(stream); len(told) != 1 || told[0].GetState() != mesos.TaskState_TASK_RUNNING {
			t.Fatalf("at once %t: the framework was told %v", atOnce, told)
		}
		if !r.entitled(agent, id, "t", "", time.Hour) {
			t.Error("a task that its framework accepts doesn't entitle its agent")
		}
		r.call(id, stream, killOf("t"))
		r.advance(time.Second)
		r.say(r.connect("instance-h1"), registering(agentInfo(agent, "h1"), []*linkv1.Task{task}, info))
		r.call(id, stream, killOf("t"))
		if r.entitled(agent, id, "t", "", killSlack) {
			t.Errorf("at once %t: a killed task still entitles its agent", atOnce)
		}
	}
}

func TestKilledGroupEntitlesDuringItsGracePeriod(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	task := command("t", agent, "cpus:0.1")
	task.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: new(time.Hour.Nanoseconds())}}
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64;disk:1")}, grouping("e", task)))
	r.call(id, stream, killOf("t"))
	for after, want := range map[time.Duration]bool{time.Hour: true, time.Hour + time.Minute: false} {
		if ofTask, ofExecutor := r.entitled(agent, id, "t", "", after), r.entitled(agent, id, "", "e", after); ofTask != want || ofExecutor != want {
			t.Errorf("after %s: the task entitles: %t, its executor: %t; want %t", after, ofTask, ofExecutor, want)
		}
	}
}

func TestCustomExecutorEntitlesWithoutTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	op := grouping("e", command("t", agent, "cpus:0.1"))
	e := op.GetLaunchGroup().GetExecutor()
	e.Type, e.Command = mesos.ExecutorInfo_CUSTOM.Enum(), &mesos.CommandInfo{Value: new("true")}
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64;disk:1")}, op))
	r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	if r.entitled(agent, id, "t", "", 0) || !r.entitled(agent, id, "", "e", 0) {
		t.Error("only the executor should entitle its agent")
	}
}
