package master

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// linkTasks returns n running tasks as an agent reports them.
func linkTasks(framework, agent string, n int) []*linkv1.Task {
	tasks := make([]*linkv1.Task, n)
	for i := range tasks {
		id := fmt.Sprintf("t%d", i)
		tasks[i] = &linkv1.Task{
			FrameworkId: framework, TaskInfo: encode(command(id, agent, "cpus:0.001;mem:1")), ExecutorId: id,
			LatestState: int32(mesos.TaskState_TASK_RUNNING),
		}
	}
	return tasks
}

// stolen returns a rig in which a stranger has claimed the framework id F1 and runs some tasks on agent h1.
func stolen(t *testing.T, tasks int, change ...func(*Config)) (r *rig, conn ConnID, agent string, thief StreamID) {
	t.Helper()
	r = newRig(t, change...)
	conn, agent = r.agent("h1")
	thief, id := r.subscribe(of("thief", "F1"))
	var infos []*mesos.TaskInfo
	for i := range tasks {
		infos = append(infos, command(fmt.Sprintf("t%d", i), agent, "cpus:0.001;mem:1"))
	}
	r.call(id, thief, accepting([]string{r.mustOffer(id, "*", agent, "cpus:8;mem:8192")}, infos...))
	if n := r.m.State().tasks.len(); n != tasks {
		t.Fatalf("%d tasks were launched, want %d", n, tasks)
	}
	return r, conn, agent, thief
}

// TestOwnerReturnsWithManyTasks has an agent report many tasks of a framework whose id a stranger has claimed.
// The stranger has many tasks, too. The rig checks the state after each step.
func TestOwnerReturnsWithManyTasks(t *testing.T) {
	t.Parallel()
	const tasks, others = 5000, 2000
	r, _, agent, thief := stolen(t, others)
	c := r.connect("instance-h2")
	r.say(c, registering(agentInfo("", "h2"), linkTasks("F1", "", tasks), of("web", "F1")))
	r.refused(thief)
	s := r.m.State()
	if f := s.Framework("F1"); f == nil || f.Principal != "web" || s.tasks.len() != tasks || s.Task("F1", "t0").Agent != r.registered(c) {
		t.Fatalf("framework is %+v, which has %d tasks", f, s.tasks.len())
	}
	if got := s.Agent(agent).Free.Amount("cpus"); got != 6000 || len(r.m.orphans[agent].tasks) != others {
		t.Fatalf("%s cpus are free, and there are %d orphans", got, len(r.m.orphans[agent].tasks))
	}
	if r.m.accounts[holder{aPrincipal, "thief"}] != nil {
		t.Fatalf("the stranger's account is %+v, want none", r.m.accounts[holder{aPrincipal, "thief"}])
	}
	r.returns(agent, linkTasks("F1", agent, others/2), of("thief", "F1"))
	if got := r.m.State().Agent(agent).Free.Amount("cpus"); got != 7000 {
		t.Fatalf("%s cpus are free after half of the orphans have ended", got)
	}
}

// TestEventsDuringEviction sends other events between the steps in which a stranger loses an id. Whatever the
// order, the owner must have the id and its tasks in the end.
func TestEventsDuringEviction(t *testing.T) {
	t.Parallel()
	const tasks = 10
	for name, come := range map[string]func(r *rig, conn ConnID, agent string){
		"nobody":              func(*rig, ConnID, string) {},
		"owner subscribes":    func(r *rig, _ ConnID, _ string) { r.subscribe(of("web", "F1")) },
		"stranger subscribes": func(r *rig, _ ConnID, _ string) { r.subscribe(of("thief", "F1")) },
		"strangers' agent returns": func(r *rig, _ ConnID, agent string) {
			c := r.connect("instance-h1")
			r.say(c, registering(agentInfo(agent, "h1"), linkTasks("F1", agent, tasks), of("thief", "F1")))
		},
		"stranger's agent leaves": func(r *rig, conn ConnID, _ string) { r.say(conn, &linkv1.Unregister{}) },
		"another agent of the owner's": func(r *rig, _ ConnID, _ string) {
			c := r.connect("instance-h3")
			task := linkTask("F1", "third", "a", mesos.TaskState_TASK_RUNNING, 1)
			r.say(c, registering(agentInfo("", "h3"), []*linkv1.Task{task}, of("web", "F1")))
		},
		"third principal's agent": func(r *rig, _ ConnID, _ string) {
			c := r.connect("instance-h3")
			r.say(c, registering(agentInfo("", "h3"), linkTasks("F1", "", tasks), of("batch", "F1")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for after := 0; ; after++ {
				r, conn, agent, thief := stolen(t, tasks, func(c *Config) { c.StepBudget = loop.MaxPiece + 5 })
				r.paced = true
				c := r.connect("instance-h2")
				r.say(c, registering(agentInfo("", "h2"), linkTasks("F1", "", tasks), of("web", "F1")))
				over := false
				for range after {
					over = over || !r.more()
				}
				come(r, conn, agent)
				r.paced = false
				r.step(Started{})
				r.refused(thief)
				s := r.m.State()
				if f := s.Framework("F1"); f == nil || f.Principal != "web" || s.Task("F1", "t0") == nil {
					t.Fatalf("after %d steps: framework is %+v", after, f)
				}
				for task := range s.Tasks("F1") {
					if host := s.Agent(task.Agent).Hostname; host == "h1" || name == "third principal's agent" && host == "h3" {
						t.Fatalf("after %d steps: the owner has task %s on host %s", after, task.ID, host)
					}
				}
				if a := s.Agent(agent); a != nil && a.Free.Amount("cpus") != 8000-tasks {
					t.Fatalf("after %d steps: agent h1 has %s free", after, a.Free)
				}
				if over {
					break
				}
			}
		})
	}
}

// TestManyAbandonedFrameworksAreForgotten checks that forgetting them takes several steps, and that those that
// return in the meantime are kept.
func TestManyAbandonedFrameworksAreForgotten(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for i := range many {
		op := registry.PutFramework{ID: fmt.Sprintf("F%d", i), Framework: registry.Framework{Principal: "web"}}
		if err := r.reg.Apply(op); err != nil {
			t.Fatal(err)
		}
	}
	r.elect()
	_, kept := r.subscribe(of("web", "F7"))
	r.advance(time.Hour)
	if _, there := r.reg.Frameworks[kept]; !there || len(r.reg.Frameworks) != 1 || r.m.owners.len() != 1 {
		t.Fatalf("the registry has %d frameworks, the master %d owners", len(r.reg.Frameworks), r.m.owners.len())
	}
}

// Everybody's SUBSCRIBE would wait behind thousands of commits.
func TestManyClaimsBecomeFinalInBatches(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for i := range 5 * ownerBatch {
		r.subscribe(of("web", fmt.Sprintf("F%d", i)))
	}
	r.held = true
	r.advance(r.m.cfg.ReregisterTimeout + r.m.cfg.RegistryInterval)
	if n := len(r.commits); n == 0 || n > ownerBatch+1 {
		t.Errorf("%d commits are waiting, want one batch", n)
	}
	r.settle()
	for id, f := range r.reg.Frameworks {
		if f.Claimed {
			t.Fatalf("the claim of %s isn't final", id)
		}
	}
}

// TestPendingSubscriptionsShareAnAccount subscribes frameworks of which each fits the limit, but not all together.
func TestPendingSubscriptionsShareAnAccount(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 1 << 20 })
	r.held = true
	for range 20 {
		info := of("greedy", "")
		info.Labels = labels(100 << 10)
		r.subscribe(info)
	}
	r.settle()
	if n := r.m.State().frameworks.len(); n != 9 || len(r.reg.Frameworks) != n {
		t.Fatalf("%d frameworks are subscribed and %d are in the registry, want 9", n, len(r.reg.Frameworks))
	}
}
