package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// many is more objects than a single step may touch.
const many = 3000

// TestLongCallsStayWithinTheBudget makes calls of every type, and fills each of their lists in turn with many
// elements. The rig checks each step.
func TestLongCallsStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	parts := (&scheduler.Call{}).ProtoReflect().Descriptor().Fields()
	for i := range parts.Len() {
		part := parts.Get(i)
		if part.Message() == nil || part.Name() == "subscribe" || part.Name() == "framework_id" {
			continue
		}
		for _, path := range lists(part.Message(), 5) {
			t.Run(string(part.Name())+"."+strings.Join(path, "."), func(t *testing.T) {
				t.Parallel()
				r := newRig(t)
				r.agent("h1")
				stream, id := r.subscribe(framework("x", multiRole))
				call := &scheduler.Call{Type: scheduler.Call_Type(scheduler.Call_Type_value[strings.ToUpper(string(part.Name()))]).Enum()}
				grow(call.ProtoReflect().Mutable(part).Message(), path)
				r.step(Call{Framework: id, Stream: stream, Call: call, Reply: 1})
				if _, answered := r.replies[1]; !answered {
					t.Fatal("the call got no reply")
				}
			})
		}
	}
}

// lists returns the paths to all repeated fields of a message type, down to a maximum depth.
func lists(of protoreflect.MessageDescriptor, depth int) (paths [][]string) {
	for i := range of.Fields().Len() {
		f := of.Fields().Get(i)
		name := string(f.Name())
		if f.IsList() {
			paths = append(paths, []string{name})
		}
		if f.Message() == nil || f.IsMap() || depth == 0 || strings.HasSuffix(string(f.Message().Name()), "Info") && name != "task_infos" && name != "task_group" {
			continue
		}
		for _, p := range lists(f.Message(), depth-1) {
			paths = append(paths, append([]string{name}, p...))
		}
	}
	return paths
}

// grow sets the fields along a path, and fills the last one with many elements.
func grow(m protoreflect.Message, path []string) {
	f := m.Descriptor().Fields().ByName(protoreflect.Name(path[0]))
	if !f.IsList() {
		grow(m.Mutable(f).Message(), path[1:])
		setType(m, path[0])
		return
	}
	n := 1
	if len(path) == 1 {
		n = many
	}
	list := m.Mutable(f).List()
	for range n {
		e := list.NewElement()
		if len(path) > 1 {
			grow(e.Message(), path[1:])
		}
		list.Append(e)
	}
}

// setType sets a message's type field, if it has one, to the type of the given part.
func setType(m protoreflect.Message, part string) {
	f := m.Descriptor().Fields().ByName("type")
	if f == nil || f.Enum() == nil {
		return
	}
	if v := f.Enum().Values().ByName(protoreflect.Name(strings.ToUpper(part))); v != nil {
		m.Set(f, protoreflect.ValueOfEnum(v.Number()))
	}
}

// crowd returns an agent with many running tasks of one framework.
func crowd(t *testing.T, checkpoint bool) (r *rig, conn ConnID, agent string, stream StreamID, id string) {
	t.Helper()
	r = newRig(t)
	conn, agent = r.agent("h1")
	info := framework("x", partitionAware)
	info.Checkpoint = &checkpoint
	stream, id = r.subscribe(info)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:8;mem:8192")}, manyTasks(agent)...))
	if n := r.m.State().tasks.len(); n != many {
		t.Fatalf("%d tasks were launched, want %d", n, many)
	}
	return r, conn, agent, stream, id
}

func manyTasks(agent string) (tasks []*mesos.TaskInfo) {
	for i := range many {
		tasks = append(tasks, command(fmt.Sprintf("t%d", i), agent, "cpus:0.001;mem:1"))
	}
	return tasks
}

// TestLargeChangesStayWithinTheBudget adds and removes frameworks and agents with many tasks. The rig checks each
// step.
func TestLargeChangesStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(r *rig, conn ConnID, agent, id string){
		"framework is torn down":      func(r *rig, _ ConnID, _, id string) { r.step(Teardown{Framework: id}) },
		"framework does not return":   func(r *rig, _ ConnID, _, id string) { r.step(StreamClosed{id, "stream-1"}); r.advance(time.Hour) },
		"agent disconnects":           func(r *rig, conn ConnID, _, _ string) { r.step(AgentGone{Conn: conn}) },
		"agent leaves":                func(r *rig, conn ConnID, _, _ string) { r.say(conn, &linkv1.Unregister{}) },
		"agent returns without tasks": func(r *rig, _ ConnID, agent, _ string) { r.returns(agent, nil) },
		"agent is unreachable, then returns": func(r *rig, conn ConnID, agent, id string) {
			r.step(AgentGone{Conn: conn})
			r.advance(time.Hour)
			r.returns(agent, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, conn, agent, _, id := crowd(t, name != "agent disconnects")
			change(r, conn, agent, id)
			if n := r.m.State().tasks.len(); n != 0 {
				t.Fatalf("%d tasks are left, want none", n)
			}
		})
	}
}

// returns reregisters an agent on a new connection.
func (r *rig) returns(agent string, tasks []*linkv1.Task, frameworks ...*mesos.FrameworkInfo) {
	r.t.Helper()
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), tasks, frameworks...))
	if got := r.registered(c); got != agent {
		r.t.Fatalf("agent %s reregistered as %s", agent, got)
	}
}

func TestNewMasterLearnsManyTasksInSeveralSteps(t *testing.T) {
	t.Parallel()
	r, _, agent, _, id := crowd(t, true)
	var tasks []*linkv1.Task
	for task := range r.m.State().Tasks(id) {
		tasks = append(tasks, &linkv1.Task{
			FrameworkId: id, TaskInfo: task.Encoded, ExecutorId: task.ID, LatestState: int32(mesos.TaskState_TASK_RUNNING),
		})
	}
	info := r.m.State().Framework(id).Info()
	r.cfg.ID, r.cfg.Epoch = "m2", r.cfg.Epoch+1
	r.elect()
	stream, _ := r.subscribe(info)
	r.paced = true
	r.returns(agent, tasks, info)
	// Halfway through, the master doesn't know all of the agent's tasks yet.
	if n := r.m.State().tasks.len(); n == 0 || n == many {
		t.Fatalf("after the first step, %d tasks are known, want some but not all", n)
	}
	last := &scheduler.Call_Reconcile_Task{TaskId: taskID("t999"), AgentId: agentID(agent)}
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{
		Tasks: []*scheduler.Call_Reconcile_Task{last},
	}})
	if got := r.statuses(stream); len(got) != 0 {
		t.Fatalf("statuses were sent before all tasks were known: %v", got)
	}
	for r.more() {
	}
	if n := r.m.State().tasks.len(); n != many {
		t.Fatalf("in the end, %d tasks are known, want all", n)
	}
}

func TestManyAgentsBecomeUnreachableInSeveralSteps(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.RegistryMaxCount = 10 })
	for i := range many {
		op := registry.AdmitAgent{ID: fmt.Sprintf("a%04d", i), Info: encode(agentInfo("", "h"))}
		if err := r.reg.Apply(op); err != nil {
			t.Fatal(err)
		}
	}
	r.elect()
	r.advance(10 * time.Minute)
	if n := r.m.State().unreachableAgents.len(); n != many {
		t.Fatalf("%d agents are unreachable, want %d", n, many)
	}
	r.step(AuthorizerDown{})
	r.step(AuthorizerReady{})
	r.advance(10 * time.Minute)
	if n := r.m.State().unreachableAgents.len(); n != 10 || len(r.reg.Unreachable) != n {
		t.Fatalf("%d unreachable agents are in the state and %d in the registry, want 10", n, len(r.reg.Unreachable))
	}
}

// Tasks with thousands of small parts are slow to check, even if they're invalid. So a step checks only a few.
func TestIntricateTasksEndTheStep(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	limits := map[string]*mesos.Value_Scalar{}
	for i := range 3000 {
		limits[fmt.Sprint(i)] = &mesos.Value_Scalar{Value: new(1.0)}
	}
	tasks := manyTasks(agent)[:5]
	for _, task := range tasks {
		task.Limits = limits
	}
	offer, steps := r.mustOffer(id, "*", agent, "cpus:8;mem:8192"), 1
	r.paced = true
	for r.step(Call{Framework: id, Stream: stream, Reply: 1, Call: accepting([]string{offer}, tasks...)}); len(r.replies) == 0 && r.more(); {
		steps++
	}
	if steps < len(tasks) {
		t.Errorf("%d tasks took %d steps", len(tasks), steps)
	}
}

// TestOtherEventsBetweenSteps checks that the master serves others while a framework's ACCEPT takes several
// steps, but that later calls of the same framework wait.
func TestOtherEventsBetweenSteps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.paced = true
	r.step(Call{Framework: id, Stream: stream, Reply: 1, Call: accepting([]string{r.mustOffer(id, "*", agent, "cpus:8;mem:8192")}, manyTasks(agent)...)})
	r.step(Call{Framework: id, Stream: stream, Reply: 2, Call: &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()}})
	if _, other := r.subscribe(framework("y")); other == "" {
		t.Fatal("another framework had to wait")
	}
	if len(r.replies) != 0 || r.m.State().tasks.len() == 0 {
		t.Fatalf("replies %v, %d tasks", r.replies, r.m.State().tasks.len())
	}
	for len(r.replies) == 0 && r.more() {
	}
	if _, first := r.replies[1]; !first || len(r.replies) != 1 {
		t.Fatalf("replies %v", r.replies)
	}
	for r.more() {
	}
	if _, second := r.replies[2]; !second || r.m.State().tasks.len() != 0 || r.m.State().Framework(id) != nil {
		t.Fatalf("replies %v, %d tasks", r.replies, r.m.State().tasks.len())
	}
}

// TestAgentLostBetweenSteps checks that an ACCEPT fails its remaining tasks if it loses the agent halfway through.
func TestAgentLostBetweenSteps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	r.paced = true
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:8;mem:8192")}, manyTasks(agent)...))
	launched := r.m.State().tasks.len()
	r.step(AgentGone{Conn: conn})
	for r.more() {
	}
	last := r.lastStatus(stream)
	if last.GetState() != mesos.TaskState_TASK_DROPPED || last.GetReason() != mesos.TaskStatus_REASON_INVALID_OFFERS {
		t.Fatalf("the last task is told %v", last)
	}
	if n := len(r.statuses(stream)); n != many-launched || r.m.State().tasks.len() != launched {
		t.Fatalf("%d of %d tasks were launched, and %d were dropped", launched, many, n)
	}
}

// TestDenialsOfManyTasks checks that each task gets its own reason.
func TestDenialsOfManyTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	call := Call{Framework: id, Stream: stream, Call: accepting([]string{r.mustOffer(id, "*", agent, "cpus:8;mem:8192")}, manyTasks(agent)...)}
	for i := 0; i < many; i += 2 {
		call.Denied = append(call.Denied, Denial{Task: i, Reason: fmt.Sprintf("no t%d", i)})
	}
	r.step(call)
	for _, s := range r.statuses(stream) {
		if s.GetMessage() != "no "+s.GetTaskId().GetValue() {
			t.Fatalf("status is %v", s)
		}
	}
	if n := r.m.State().tasks.len(); n != many/2 || len(r.statuses(stream)) != many/2 {
		t.Fatalf("%d tasks were launched and %d denied, want half of them each", n, len(r.statuses(stream)))
	}
}

// TestInvalidOffersAreNamedBriefly checks that the message doesn't grow with the list of offers, because every task
// gets it.
func TestInvalidOffersAreNamedBriefly(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	held := r.mustOffer(id, "*", agent, "cpus:1;mem:32")
	for _, n := range []int{maxOffers, many} {
		offers := []string{held}
		for i := 1; i < n; i++ {
			offers = append(offers, fmt.Sprintf("%s-%d", strings.Repeat("x", 5000), i))
		}
		r.call(id, stream, accepting(offers, command("t", agent, "cpus:1;mem:32")))
		s := r.lastStatus(stream)
		if s.GetReason() != mesos.TaskStatus_REASON_INVALID_OFFERS || proto.Size(s) > 2*maxMessage {
			t.Fatalf("the status has %d bytes: %.200s", proto.Size(s), s)
		}
		if r.m.State().Offer(held) != nil {
			t.Fatal("a valid offer of an invalid ACCEPT was kept")
		}
		held = r.mustOffer(id, "*", agent, "cpus:1;mem:32")
	}
}

// Adding an object to an index, or removing it, costs as much as reading one.
func TestIndexesCountAsSteps(t *testing.T) {
	t.Parallel()
	m := New(testConfig(), registry.NewState(), loop.Time{})
	m.offers.put(&Offer{ID: "o", Agent: "a", Framework: "f"})
	m.offers.remove("o")
	if n := m.Touched(); n != 4 {
		t.Errorf("a change of two indexes and back counts as %d steps, want 4", n)
	}
}

// A tenant must not get more steps than others by using more frameworks.
func TestPrincipalsTakeTurns(t *testing.T) {
	t.Parallel()
	stepsBehind := func(frameworks int) (steps int) {
		r := newRig(t)
		r.paced = true
		reconcile := func(principal string, tasks int, reply ReplyID) {
			stream, id := r.subscribe(tenant(principal))
			r.step(Call{Framework: id, Stream: stream, Reply: reply, Call: &scheduler.Call{
				Type:      scheduler.Call_RECONCILE.Enum(),
				Reconcile: &scheduler.Call_Reconcile{Tasks: slices.Repeat([]*scheduler.Call_Reconcile_Task{{TaskId: taskID("t")}}, tasks)},
			}})
		}
		for range frameworks {
			reconcile("mallory", 10_000, 0)
		}
		reconcile("alice", 1000, 1)
		for len(r.replies) == 0 && r.more() {
			steps++
		}
		return steps
	}
	if one, several := stepsBehind(1), stepsBehind(16); several > one {
		t.Errorf("a call takes %d steps behind one framework, but %d behind several of the same principal", one, several)
	}
}
