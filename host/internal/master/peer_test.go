package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// hostileAgent registers an agent with the certificate "hostile" and tasks of the framework F.
func (r *rig) hostileAgent(id string, tasks []*linkv1.Task) ConnID {
	c := r.connectAs("hostile", "i")
	r.say(c, registering(agentInfo(id, "h1"), tasks, withID(framework("x"), "F")))
	return c
}

// unfinished begins a registration of an agent with the certificate "hostile".
func (r *rig) unfinished(id string, tasks []*linkv1.Task) ConnID {
	c, chunk := r.connectAs("hostile", "j"), registering(agentInfo(id, "h1"), tasks)
	chunk.Last = false
	r.say(c, chunk)
	return c
}

func manyResources(n int) (all []*mesos.Resource) {
	for i := range n {
		all = append(all, &mesos.Resource{Name: new(fmt.Sprint(i)), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: new(1.0)}})
	}
	return all
}

func TestUnfinishedRegistrationsShareTheBudget(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	agent := r.registered(r.hostileAgent("", fakeTasks("F", 0, 45).GetTasks()))
	for _, id := range []string{"", agent} {
		if r.refusal(r.unfinished(id, fakeTasks("F", 100, 145).GetTasks())) == "" {
			t.Errorf("agent %q has the budget a second time", id)
		}
	}
}

func TestAgentWithMostOfTheBudgetCanReconnect(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	tasks := fakeTasks("F", 0, 45).GetTasks()
	agent := r.registered(r.hostileAgent("", tasks))
	for range 3 {
		r.registered(r.hostileAgent(agent, tasks))
	}
	if task := r.m.State().Task("F", "fake-0"); len(task.Statuses()) != 1 || len(r.m.incoming) > 0 {
		t.Errorf("the statuses are %v, and %v is incoming", task.Statuses(), r.m.incoming)
	}
}

// An unfinished registration keeps the descriptions of tasks that have ended since.
func TestEndedTasksInRegistrationCount(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	tasks := fakeTasks("F", 0, 45).GetTasks()
	c := r.hostileAgent("", tasks)
	waiting := r.unfinished(r.registered(c), tasks)
	r.say(c, &linkv1.Unregister{})
	if r.m.State().tasks.len() > 0 || r.refusal(waiting) != "" {
		t.Fatalf("%d tasks are left; refused: %s", r.m.State().tasks.len(), r.refusal(waiting))
	}
	if r.refusal(r.hostileAgent("", tasks)) == "" {
		t.Error("the tasks in the unfinished registration don't count")
	}
	r.step(AgentGone{Conn: waiting})
	r.registered(r.hostileAgent("", tasks))
}

// Each of these would take more than the budget of 1 MiB.
func TestReportsCountWhatTheyTake(t *testing.T) {
	t.Parallel()
	task := func(n int, resources []*mesos.Resource) *linkv1.Task {
		info := command(fmt.Sprint(n), "S", "cpus:1")
		info.Resources = resources
		return &linkv1.Task{FrameworkId: "F", TaskInfo: encode(info)}
	}
	for name, add := range map[string]func(n int, to *linkv1.Register){
		"resources of tasks": func(n int, to *linkv1.Register) { to.Tasks = append(to.Tasks, task(n, manyResources(200))) },
		"resources of executors": func(n int, to *linkv1.Register) {
			info := &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new(fmt.Sprint(n))}, Resources: manyResources(200)}
			to.Executors = append(to.Executors, &linkv1.Executor{FrameworkId: "F", ExecutorInfo: encode(info)})
		},
		"fields that are overwritten": func(n int, to *linkv1.Register) {
			long := encode(framework(strings.Repeat("x", 40<<10)))
			to.FrameworkInfos = append(to.FrameworkInfos, append(long, encode(withID(framework("x"), fmt.Sprint(n)))...))
		},
		"messages of operations": func(n int, to *linkv1.Register) {
			info := &mesos.Offer_Operation{Id: &mesos.OperationID{Value: new(fmt.Sprint(n))}}
			status := &linkv1.OperationStatus{Uuid: make([]byte, 16), Message: strings.Repeat("x", 40<<10)}
			to.Operations = append(to.Operations, &linkv1.Operation{FrameworkId: "F", Uuid: make([]byte, 16), Info: encode(info), Status: status})
		},
		"attributes": func(n int, to *linkv1.Register) {
			info := agentInfo("", "h1")
			info.Attributes = slices.Repeat([]*mesos.Attribute{{Name: new("a"), Type: mesos.Value_TEXT.Enum(), Text: &mesos.Value_Text{Value: new("b")}}}, 200*n)
			to.AgentInfo = encode(info)
		},
		"the total": func(n int, to *linkv1.Register) {
			for _, x := range manyResources(100 * (n + 1))[100*n:] {
				to.TotalResources = append(to.TotalResources, encode(x))
			}
		},
	} {
		chunk := registering(agentInfo("", "h1"), nil)
		for n := range 30 {
			add(n, chunk)
		}
		if r, err := readReport(chunk); err != nil || r.malformed > 0 || r.size < 1<<20 {
			t.Errorf("%s: got %v, or count too little", name, err)
		}
	}
	long := task(0, nil)
	long.Proof = make([]byte, 1<<20)
	if rt, err := readTask(&skimmer{}, long); err != nil || rt.proof != nil {
		t.Errorf("a long proof is kept, or %v", err)
	}
}

// Whatever stays behind of a registration counts, so repeating it doesn't get an agent more.
func TestLeftoversOfRegistrationsCount(t *testing.T) {
	t.Parallel()
	for name, attack := range map[string]func(r *rig, n int) ConnID{
		"owners of invalid frameworks": func(r *rig, n int) ConnID {
			c, info := r.connectAs("hostile", "i"), withID(framework("x"), fmt.Sprint("F", n))
			info.Principal, info.Roles = new(strings.Repeat("x", 30<<10)), []string{"..", ".."}
			r.say(c, registering(agentInfo("", "h1"), nil, info))
			return c
		},
		"orphans": func(r *rig, n int) ConnID {
			c, info := r.connectAs("hostile", fmt.Sprint(n)), command("t", "S", "cpus:1")
			info.Resources = manyResources(1000)
			r.say(c, registering(agentInfo("", fmt.Sprint(n)), []*linkv1.Task{{FrameworkId: "none", TaskInfo: encode(info), LatestState: int32(mesos.TaskState_TASK_RUNNING)}}))
			return c
		},
	} {
		r, n := newRig(t, limitAgents), 0
		for n < 30 && r.refusal(attack(r, n)) == "" {
			n++
		}
		if most := map[bool]int{true: 2, false: 17}[name == "orphans"]; n == 0 || n > most {
			t.Errorf("%s: refused after %d registrations", name, n)
		}
	}
}

func TestCompletedTasksOfOnePeerAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	for n := range 5 {
		r.say(r.hostileAgent("", fakeTasks("F", 40*n, 40*n+40).GetTasks()), &linkv1.Unregister{})
	}
	if n := r.m.State().completedTasks.len(); n != 4 {
		t.Errorf("%d completed tasks of 10 KiB are kept, want 4", n)
	}
}

func TestNewTotalMustFitTheBudget(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	c, changed := r.hostileAgent("", nil), &linkv1.ResourcesChanged{}
	for _, x := range manyResources(3000) {
		changed.Resources = append(changed.Resources, encode(x))
	}
	r.say(c, changed)
	if size := r.m.agents.get(r.registered(c)).Total.Size(); size > 1000 {
		t.Errorf("the total has %d bytes", size)
	}
}

func TestWaitingMessagesShareTheBudget(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxAgentBytes = 32 << 20 })
	r.paced = true
	c := r.hostileAgent("", fakeTasks("F", 0, 2000).GetTasks())
	status := &mesos.TaskStatus{TaskId: taskID("t"), State: mesos.TaskState_TASK_RUNNING.Enum(), ContainerStatus: &mesos.ContainerStatus{}}
	status.ContainerStatus.NetworkInfos = slices.Repeat([]*mesos.NetworkInfo{{}}, 4000)
	u := ReadAgentMessage(c, testEpoch, toMaster(&linkv1.StatusUpdate{FrameworkId: "F", Status: encode(status), Uuid: make([]byte, 16)}))
	sent := 0
	for ; !r.cut[c] && sent < 100; sent++ {
		r.say(c, &linkv1.ExecutorExited{FrameworkId: "F", ExecutorId: string(make([]byte, u.Size()))}) // as large, but it can't be dropped
	}
	if sent < 5 || sent > 15 {
		t.Errorf("the connection was closed after %d updates of %d bytes", sent, proto.Size(status))
	}
	for r.more() {
	}
	if len(r.m.waiting) > 0 || r.m.allWaiting != 0 {
		t.Errorf("%v still counts as waiting", r.m.waiting)
	}
}

func TestAgentCannotMakeUpCounters(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	info := &mesos.Offer_Operation{Id: &mesos.OperationID{Value: new("o")}, Type: mesos.Offer_Operation_Type(1000).Enum()}
	if _, err := readOperation(&linkv1.Operation{
		FrameworkId: "F", Uuid: make([]byte, 16), Info: encode(info), Status: &linkv1.OperationStatus{Uuid: make([]byte, 16)},
	}); err == nil {
		t.Error("an operation can have any type")
	}
	c := r.hostileAgent("", fakeTasks("F", 0, 1).GetTasks())
	status := &mesos.TaskStatus{TaskId: taskID("fake-0"), State: mesos.TaskState_TASK_FAILED.Enum(), Reason: mesos.TaskStatus_Reason(1000).Enum()}
	r.say(c, &linkv1.StatusUpdate{FrameworkId: "F", Status: encode(status), Uuid: make([]byte, 16)})
	if counted := r.m.counted; counted.Get("tasks_failed") != 1 || len(counted.reasons) > 0 {
		t.Errorf("%d tasks have failed, because of %v", counted.Get("tasks_failed"), counted.reasons)
	}
}
