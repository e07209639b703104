package master

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func labels(bytes int) *mesos.Labels {
	return &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("k"), Value: proto.String(strings.Repeat("x", bytes))}}}
}

// TestDisconnectedFrameworksCountAgainstTheLimit checks that a principal can't leave behind any number of large
// frameworks, and that other principals have a limit of their own.
func TestDisconnectedFrameworksCountAgainstTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 1 << 20 })
	subscribe := func(principal string) (StreamID, string) {
		info := framework("x")
		info.Principal, info.FailoverTimeout, info.Labels = &principal, proto.Float64(1e6), labels(100<<10)
		return r.subscribe(info)
	}
	n := 0
	for ; n < 100; n++ {
		stream, id := subscribe("greedy")
		if id == "" {
			if text := r.streams[stream][0].GetError().GetMessage(); !strings.Contains(text, "principal 'greedy'") {
				t.Fatalf("error = %q", text)
			}
			break
		}
		r.step(StreamClosed{Framework: id, Stream: stream})
	}
	if n != 9 {
		t.Fatalf("%d frameworks of 100 KB were accepted, want 9", n)
	}
	if _, id := subscribe("modest"); id == "" {
		t.Fatal("a framework of another principal was refused")
	}
}

// An empty label has four bytes, but every list of frameworks has to decode it.
func TestLongListsOfFrameworksCount(t *testing.T) {
	t.Parallel()
	const limit, items = 1 << 20, 1000
	for name, fill := range map[string]func(*mesos.FrameworkInfo){
		"labels": func(f *mesos.FrameworkInfo) {
			f.Labels = &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, items)}
		},
		"capabilities": func(f *mesos.FrameworkInfo) {
			f.Capabilities = append(f.Capabilities, slices.Repeat([]*mesos.FrameworkInfo_Capability{{}}, items)...)
		},
	} {
		r, accepted := newRig(t, func(c *Config) { c.MaxPrincipalBytes = limit }), 0
		for range 20 {
			info := framework("x")
			info.Principal = new("greedy")
			fill(info)
			if _, id := r.subscribe(info); id != "" {
				accepted++
			}
		}
		if want := limit / (items * partOverhead); accepted != want {
			t.Errorf("%d frameworks with %d %s were accepted, want %d", accepted, items, name, want)
		}
	}
}

// TestTaskMemoryIsLimited checks that new tasks are refused when the limit is reached, and that old completed
// tasks are forgotten.
func TestTaskMemoryIsLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 1 << 20 })
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	launch := func(n int) {
		task := command(fmt.Sprintf("t%d", n), agent, "cpus:0.1;mem:32")
		task.Labels = labels(98 << 10)
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:0.1;mem:32")}, task))
	}
	for n := range 20 {
		launch(n)
	}
	running := r.m.State().tasks.len()
	if last := r.lastStatus(stream); running != 10 || last.GetState() != mesos.TaskState_TASK_ERROR {
		t.Fatalf("%d tasks were launched, want 10; last status: %v", running, last)
	}
	for n := range running {
		r.say(conn, update(id, agent, fmt.Sprintf("t%d", n), n, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		r.call(id, stream, acking(agent, fmt.Sprintf("t%d", n), n))
	}
	if kept := r.m.State().completedTasks.len(); kept != 2 {
		t.Fatalf("%d completed tasks are kept, want 2", kept)
	}
	launch(20)
	if r.m.State().tasks.len() != 1 {
		t.Fatal("no task could be launched after the others had ended")
	}
}

// fakeTasks returns a chunk of a registration with large tasks that nobody has launched.
func fakeTasks(framework string, from, to int) *linkv1.Register {
	chunk := &linkv1.Register{}
	for n := from; n < to; n++ {
		task := linkTask(framework, fmt.Sprintf("fake-%d", n), "S", mesos.TaskState_TASK_RUNNING, 1)
		info := &mesos.TaskInfo{}
		mustDecode(task.GetTaskInfo(), info)
		info.Resources, info.Labels = nil, labels(10<<10)
		task.TaskInfo = encode(info)
		chunk.Tasks = append(chunk.Tasks, task)
	}
	return chunk
}

func limitAgents(c *Config) { c.MaxAgentBytes = 1 << 20 }

// An agent can't fill the master's memory with a registration that never ends. Others can still register.
func TestEndlessRegistrationIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	c := r.connectAs("hostile", "i")
	first := registering(agentInfo("", "h1"), nil)
	first.Last = false
	r.say(c, first)
	n := 0
	for ; r.refusal(c) == ""; n++ {
		r.say(c, fakeTasks("F", 10*n, 10*n+10))
	}
	if why := r.refusal(c); n != 7 || !strings.Contains(why, `connect as "hostile"`) || !strings.Contains(why, "max_agents_per_certificate") {
		t.Errorf("refused after %d chunks: %s", n, why)
	}
	if r.m.incoming["hostile"] != 0 {
		t.Errorf("%d bytes are still kept", r.m.incoming["hostile"])
	}
	other := r.connectAs("other", "j")
	r.say(other, registering(agentInfo("", "h2"), nil))
	r.registered(other)
}

// An agent can't fill the master's memory by registering again and again with new work directories and other tasks.
func TestAgentsOfOneCertificateAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	n := 0
	for ; n < 100; n++ {
		c := r.connectAs("hostile", fmt.Sprint("instance-", n))
		reg := registering(agentInfo("", fmt.Sprint("h", n)), fakeTasks("F", 10*n, 10*n+10).GetTasks(), withID(framework("x"), "F"))
		r.say(c, reg)
		if r.refusal(c) != "" {
			break
		}
		r.step(AgentGone{Conn: c})
	}
	if n != 3 {
		t.Errorf("%d agents were registered, want 3", n)
	}
}

// Registrations count until the registry has them, even if their connections have ended.
func TestWaitingRegistrationsAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, limitAgents)
	r.held = true
	n := 0
	for ; n < 100; n++ {
		c := r.connectAs("hostile", fmt.Sprint("instance-", n))
		r.say(c, registering(agentInfo("", fmt.Sprint("h", n)), fakeTasks("F", 10*n, 10*n+10).GetTasks()))
		if r.refusal(c) != "" {
			break
		}
		r.step(AgentGone{Conn: c})
	}
	if n != 3 {
		t.Errorf("%d registrations wait for the registry, want 3", n)
	}
	r.settle()
	if left := r.m.incoming["hostile"]; left != 0 {
		t.Errorf("%d bytes still count as incoming", left)
	}
}

// Everything in an agent's description is either short or counts as memory.
func TestLongDescriptionsAreRefused(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 2000)
	for name, change := range map[string]func(*linkv1.Register, *mesos.AgentInfo){
		"hostname":     func(_ *linkv1.Register, i *mesos.AgentInfo) { i.Hostname = &long },
		"attribute":    func(_ *linkv1.Register, i *mesos.AgentInfo) { i.Attributes[0].Text.Value = &long },
		"version":      func(r *linkv1.Register, _ *mesos.AgentInfo) { r.Version = long },
		"address":      func(r *linkv1.Register, _ *mesos.AgentInfo) { r.HttpAddress = long },
		"task user":    func(r *linkv1.Register, _ *mesos.AgentInfo) { r.TaskUser = long },
		"capabilities": func(r *linkv1.Register, _ *mesos.AgentInfo) { r.AgentCapabilities = make([][]byte, 2000) },
	} {
		info := agentInfo("", "h1")
		reg := registering(info, nil)
		change(reg, info)
		reg.AgentInfo = encode(info)
		if _, err := readReport(reg); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("an agent with 2,000 bytes of %s got %v", name, err)
		}
	}
}

// What an agent invents is at its own expense, not at that of the principal in whose name it does so.
func TestInventedTasksDontUseUpThePrincipalsMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 1 << 20 })
	stream, id := r.subscribe(framework("x"))
	hostile := r.connectAs("hostile", "i")
	r.say(hostile, registering(agentInfo("", "h1"), fakeTasks(id, 0, 200).GetTasks()))
	if n := r.m.State().tasks.len(); n != 200 {
		t.Fatalf("%d tasks were reported, want 200", n)
	}
	_, agent := r.agent("h2")
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:32")}, command("t", agent, "cpus:1;mem:32")))
	if r.m.State().Task(id, "t") == nil {
		t.Errorf("the framework can't launch a task: %v", r.lastStatus(stream))
	}
}

// An agent with 10,000 large tasks and some that have ended must be able to register.
func TestLargeAgentFits(t *testing.T) {
	t.Parallel()
	task := linkTask("F", "t", "S", mesos.TaskState_TASK_RUNNING, 1)
	info := &mesos.TaskInfo{}
	mustDecode(task.GetTaskInfo(), info)
	info.Labels = labels(4<<10 - len(task.GetTaskInfo()))
	task.TaskInfo = encode(info)
	one, err := readReport(&linkv1.Register{Tasks: []*linkv1.Task{task}})
	if need := 13_000 * one.size; err != nil || need > newRig(t).m.cfg.MaxAgentBytes {
		t.Errorf("13,000 tasks of %d bytes need %d MB, %v", len(task.GetTaskInfo()), need>>20, err)
	}
}

// An agent that sends messages while the master is still busy with earlier ones can't fill the master's memory.
func TestWaitingMessagesAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.paced = true
	c := r.connectAs("hostile", "i")
	r.say(c, registering(agentInfo("", "h1"), fakeTasks("F", 0, 2000).GetTasks(), withID(framework("x"), "F")))
	if !r.m.Unfinished() {
		t.Fatal("the registration took only one step")
	}
	sent := 0
	for ; !r.cut[c] && sent < 100; sent++ {
		r.say(c, &linkv1.ExecutorExited{FrameworkId: "F", ExecutorId: string(make([]byte, 1<<20))}) // this one can't be dropped
	}
	if sent != 32 {
		t.Errorf("the connection was closed after %d MB, want 32", sent)
	}
	for r.more() {
	}
	if n := r.m.conns[c].waiting; n != 0 {
		t.Errorf("%d bytes still count as waiting", n)
	}
}

// Secrets aren't kept with their tasks. But they may wait for a slow agent, so they count like the rest.
func TestSecretsCountAgainstTheLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 1 << 20 })
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	for n := range 20 {
		task := command(fmt.Sprintf("t%d", n), agent, "cpus:0.1;mem:32")
		task.Command.Environment = &mesos.Environment{Variables: []*mesos.Environment_Variable{{
			Name: proto.String("PASSWORD"), Type: mesos.Environment_Variable_SECRET.Enum(),
			Secret: &mesos.Secret{Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: bytes.Repeat([]byte("x"), 98<<10)}},
		}}}
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:0.1;mem:32")}, task))
	}
	if running := r.m.State().tasks.len(); running != 10 {
		t.Errorf("%d tasks were launched, want 10", running)
	}
	for task := range r.m.State().Tasks(id) {
		if len(task.Encoded) > 1<<10 {
			t.Errorf("a task is kept with %d bytes", len(task.Encoded))
		}
	}
}

// The master can take almost 3 KB for even the smallest task.
func TestSmallTasksCountWhatTheyTake(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = 64 << 10 })
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	for n := range 80 {
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:1")}, command(fmt.Sprint(n), agent, "mem:1")))
	}
	if n := r.m.State().tasks.len(); n < 18 || n > 24 {
		t.Errorf("%d tasks fit into 64 KiB", n)
	}
}
