package master

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// launchInRole gives a framework another role, and launches a task there.
func (r *rig) launchInRole(principal, id, role, agent, text string) (framework string, launched bool) {
	info := of(principal, id)
	info.Role = &role //nolint:staticcheck // the framework has one role
	stream, id := r.subscribe(info)
	before := r.m.tasks.len()
	r.stepOn(Call{Framework: id, Stream: stream, Call: accepting([]string{r.mustOffer(id, role, agent, text)}, command(fmt.Sprint(before), agent, text))})
	return id, r.m.tasks.len() > before
}

// Tasks keep their roles when their framework takes others, and each role costs the allocator and all readers memory and time.
func TestRolesWithTasksAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 10 * roleShare })
	_, agent := r.agent("h1")
	id := ""
	for n := range 11 {
		var launched bool
		if id, launched = r.launchInRole("greedy", id, fmt.Sprint("greedy/", n), agent, "mem:1"); launched != (n < 10) {
			t.Fatalf("task %d launched: %t", n, launched)
		}
	}
	if _, launched := r.launchInRole("greedy", id, "greedy/3", agent, "mem:1"); !launched {
		t.Error("a role that has tasks can't get another")
	}
	if _, launched := r.launchInRole("modest", "", "modest", agent, "mem:1"); !launched {
		t.Error("the limit also blocked another principal")
	}
	r.markGone(agent, 1)
	if roles := r.m.launched.roles; len(roles) > 0 {
		t.Errorf("without tasks, the master still counts %v", roles)
	}
}

// A new leader counts everything that the last one has launched. Otherwise, a tenant could have tasks beyond its quota, on resources
// that are offered to others.
func TestTasksInManyRolesCountAfterFailover(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	text := "cpus:0.001"
	for n := range 100 { // with fewer kinds of resources, it takes more tasks
		text += fmt.Sprintf(";kind%d:1", n)
	}
	total, err := resource.Parse(strings.NewReplacer(":1", ":100", ":0.001", ":1").Replace(text), "*")
	if err != nil {
		t.Fatal(err)
	}
	info, conn := agentInfo("", "h1"), r.connect("h1")
	info.Resources = wire.ToMesos(total, stored)
	r.say(conn, registering(info, nil))
	agent := r.registered(conn)
	id, launched := "", true
	for n := 0; launched && n < 26; n++ {
		id, launched = r.launchInRole("greedy", id, fmt.Sprint(strings.Repeat("x", 250), n), agent, text)
	}
	var tasks []*linkv1.Task
	for task := range r.m.State().Tasks(id) {
		tasks = append(tasks, &linkv1.Task{FrameworkId: id, TaskInfo: task.Encoded, LatestState: int32(mesos.TaskState_TASK_RUNNING)})
	}
	r.elect()
	conn, info.Id = r.connect("h1"), &mesos.AgentID{Value: &agent}
	r.say(conn, registering(info, tasks, of("greedy", id)))
	r.registered(conn)
	if used := r.m.State().Agent(agent).Used().Amount("cpus"); len(tasks) < 10 || used != resource.Scalar(len(tasks)) {
		t.Errorf("%d tasks use %s CPUs", len(tasks), used)
	}
}

// Any tenant can make the master's loop add up what is used on an agent.
func TestUsedTakesLittleMemory(t *testing.T) { //nolint:paralleltest // it measures the whole process
	one, err := resource.Parse("cpus:0.01;mem:1", "*")
	if err != nil {
		t.Fatal(err)
	}
	a := &Agent{}
	for n := range 3000 {
		a.Uses = append(a.Uses, Use{Used: one.Allocate(fmt.Sprint("greedy/", n%1000))})
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	used := a.Used()
	runtime.ReadMemStats(&after)
	if took := (after.TotalAlloc - before.TotalAlloc) >> 20; took > 100 || used.Amount("mem") != 3000*1000 {
		t.Errorf("it took %d MB to add up %s MB", took, used.Amount("mem"))
	}
}
