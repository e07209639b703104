package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const heirLimit = 128 << 10

// heir is a cluster in which the principal "web" has heirLimit bytes. Its agent is on the master's machine, so it has no limit of its own.
type heir struct {
	*rig
	conn   ConnID
	agent  string
	report *linkv1.Register
}

func newHeir(t *testing.T, more ...func(*Config)) *heir {
	h := &heir{rig: newRig(t, append([]func(*Config){withSecret, func(c *Config) { c.MaxPrincipalBytes = heirLimit }}, more...)...)}
	h.conn, h.agent = h.rig.agent("h1")
	h.report = registering(agentInfo(h.agent, "h1"), nil)
	return h
}

// launch returns true if the master accepts the task, and then adds the task to the agent's later registrations.
func (h *heir) launch(stream StreamID, id string, task *mesos.TaskInfo) bool {
	h.links[h.conn] = nil
	h.call(id, stream, accepting([]string{h.mustOffer(id, "eng/web", h.agent, "mem:1")}, task))
	if h.m.State().Task(id, task.GetName()) == nil {
		return false
	}
	h.report.Tasks = append(h.report.Tasks, h.launched(h.conn, id))
	if info := h.m.State().Framework(id).Encoded; !slices.ContainsFunc(h.report.GetFrameworkInfos(), func(b []byte) bool { return slices.Equal(b, info) }) {
		h.report.FrameworkInfos = append(h.report.FrameworkInfos, info)
	}
	return true
}

// fill launches small tasks until the master refuses one.
func (h *heir) fill(stream StreamID, id string) {
	for h.launch(stream, id, command(fmt.Sprint(len(h.report.GetTasks())), h.agent, "mem:1")) {
	}
}

func (h *heir) failOver() {
	h.cfg.ID += "x"
	h.elect()
	h.conn = h.connect("instance-h1")
	h.say(h.conn, h.report)
}

// kept returns a lower bound for the memory that frameworks, tasks and operations take.
func (h *heir) kept() (size int) {
	s := h.m.State()
	for f := range s.Frameworks() {
		size += sizeOf(f.Info(), nil)
	}
	for _, t := range slices.AppendSeq(slices.Collect(s.Tasks("")), s.CompletedTasks("")) {
		size += t.launchedSize()
	}
	for o := range s.Operations() {
		size += o.size()
	}
	return size
}

func TestFailoversMakeNoRoomForFrameworks(t *testing.T) {
	t.Parallel()
	h, info := newHeir(t), tenant("web")
	info.Labels = labels(10 << 10)
	for range 4 {
		for stream, id := h.subscribe(info); id != "" && h.launch(stream, id, command("t", h.agent, "mem:1")); {
			stream, id = h.subscribe(info)
		}
		if h.failOver(); h.kept() > heirLimit {
			t.Fatalf("the master keeps %d bytes", h.kept())
		}
	}
	for _, f := range slices.Collect(h.m.State().Frameworks()) {
		if stream, id := h.subscribe(f.Info()); id == "" {
			t.Errorf("a framework can't come back: %s", h.refused(stream))
		}
	}
}

func TestFailoversMakeNoRoomForOperations(t *testing.T) {
	t.Parallel()
	h, kept := newHeir(t), reservedFor("mem:1", "web", "eng/web")
	stream, id := h.subscribe(tenant("web"))
	for n := range 4 {
		var ops []*mesos.Offer_Operation
		for i := range 75 {
			ops = append(ops, reserving(fmt.Sprint("r", n, "-", i), kept), unreserving(fmt.Sprint("u", n, "-", i), kept))
		}
		h.call(id, stream, acceptingOps([]string{h.mustOffer(id, "eng/web", h.agent, "mem:1")}, ops...))
		for _, op := range h.ordered(h.conn) {
			op.Operation.Status = operationEnded(op, finished, 1).GetStatus()
			h.report.Operations = append(h.report.Operations, op.GetOperation())
		}
		h.failOver()
		if stream, _ = h.subscribe(withID(tenant("web"), id)); h.kept() > heirLimit || h.kept() < heirLimit/2 {
			t.Fatalf("the master keeps %d bytes", h.kept())
		}
	}
}

// Tasks from before a failover count for subscriptions and requests. But their framework can come back, even if it has grown a little.
func TestInheritedTasksLeaveRoomOnlyForTheirFrameworks(t *testing.T) {
	t.Parallel()
	h := newHeir(t)
	stream, id := h.subscribe(tenant("web"))
	h.fill(stream, id)
	h.failOver()
	if _, other := h.subscribe(tenant("web")); other != "" {
		t.Error("a new framework subscribed although the principal is at its limit")
	}
	if h.m.present(holder{aPrincipal, "web"}) <= heirLimit/2 {
		t.Error("the principal's account is empty")
	}
	for _, tt := range []struct {
		labels int
		want   string
	}{{heirLimit / 2, ""}, {heirLimit / 8, id}} {
		info := withID(tenant("web"), id)
		info.Labels = labels(tt.labels)
		if _, got := h.subscribe(info); got != tt.want {
			t.Errorf("with %d bytes of labels, the framework got the ID %q, want %q", tt.labels, got, tt.want)
		}
	}
}

func TestInheritedTasksCountOnceTheyAreHistory(t *testing.T) {
	t.Parallel()
	h := newHeir(t)
	stream, id := h.subscribe(tenant("web"))
	h.fill(stream, id)
	h.failOver()
	stream, _ = h.subscribe(withID(tenant("web"), id))
	for n := range h.report.GetTasks() {
		h.say(h.conn, update(id, h.agent, fmt.Sprint(n), 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		h.call(id, stream, acking(h.agent, fmt.Sprint(n), 1))
	}
	h.fill(stream, id)
	if h.advance(0); h.kept() > heirLimit+heirLimit/leastHistoryShare {
		t.Errorf("the master keeps %d bytes", h.kept())
	}
}

func TestInheritedTasksCountAsOrphans(t *testing.T) {
	t.Parallel()
	h := newHeir(t)
	stream, id := h.subscribe(tenant("web"))
	h.fill(stream, id)
	h.failOver()
	h.step(Teardown{Framework: id})
	before := len(h.report.GetTasks())
	if stream, id = h.subscribe(tenant("web")); id != "" {
		h.fill(stream, id)
	}
	if more := len(h.report.GetTasks()) - before; more > 1 {
		t.Errorf("%d tasks were launched while the old ones are ending", more)
	}
}

// A tenant can choose much of what is in its tasks' statuses, and doesn't pay for them.
func TestStatusesStayNearTheLimit(t *testing.T) {
	t.Parallel()
	for name, grow := range map[string]func(*mesos.TaskStatus){
		"message":  func(s *mesos.TaskStatus) { s.Message = new(strings.Repeat("x", 2800)) },
		"networks": func(s *mesos.TaskStatus) { s.ContainerStatus.NetworkInfos[0].Labels = labels(2800) },
		"labels":   func(s *mesos.TaskStatus) { s.Labels = labels(2800) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHeir(t)
			stream, id := h.subscribe(tenant("web"))
			h.fill(stream, id)
			send := func(state mesos.TaskState) {
				for n, task := range h.report.GetTasks() {
					u, s := update(id, h.agent, fmt.Sprint(n), int(state), state, state), &mesos.TaskStatus{}
					mustDecode(u.GetStatus(), s)
					s.ContainerStatus = &mesos.ContainerStatus{NetworkInfos: []*mesos.NetworkInfo{{Name: new("net")}}}
					grow(s)
					u.Status = encode(s)
					task.Statuses = append(task.Statuses, u.GetStatus())
					h.say(h.conn, u)
				}
			}
			expect := func(when string) {
				size := 0
				for task := range h.m.State().Tasks(id) {
					if size += len(task.statuses); name != "labels" && len(task.LatestStatus().GetContainerStatus().GetNetworkInfos()) != 1 {
						t.Fatalf("%s, a task has lost its network", when)
					}
				}
				if size > heirLimit*3/2 {
					t.Errorf("%s, the statuses take %d bytes", when, size)
				}
			}
			send(mesos.TaskState_TASK_RUNNING)
			expect("at first")
			h.failOver()
			expect("after a failover")
			send(mesos.TaskState_TASK_FAILED)
			expect("after more updates")
		})
	}
}

// Agents don't report a framework without tasks. It can come back all the same, even if a faster one has taken its room.
func TestIdleFrameworkReturnsAtTheLimit(t *testing.T) {
	t.Parallel()
	h := newHeir(t)
	_, idle := h.subscribe(tenant("web"))
	_, busy := h.subscribe(tenant("web"))
	h.failOver()
	stream, _ := h.subscribe(withID(tenant("web"), busy))
	h.fill(stream, busy)
	if _, id := h.subscribe(withID(tenant("web"), "new")); id != "" {
		t.Error("there is room for a new framework")
	}
	info := withID(tenant("web"), idle)
	info.FailoverTimeout = new(1234.0) // so its owner is recorded again
	if stream, id := h.subscribe(info); id == "" {
		t.Errorf("the framework can't come back: %s", h.refused(stream))
	}
}

// Otherwise, another principal could take its ID before its agents are back.
func TestRefusedFrameworkKeepsItsID(t *testing.T) {
	t.Parallel()
	h := newHeir(t)
	_, id := h.subscribe(tenant("web"))
	h.failOver()
	busyStream, busy := h.subscribe(tenant("web"))
	info := withID(tenant("web"), id)
	info.Labels, info.FailoverTimeout, h.held = labels(heirLimit/2), new(1234.0), true
	stream, _ := h.subscribe(info)
	h.fill(busyStream, busy)
	h.settle()
	if _, stolen := h.subscribe(of("mallory", id)); stolen != "" || !h.ended[stream] {
		t.Errorf("the owner got %v, and another principal got the ID %q", h.types(stream), stolen)
	}
}

// Once a framework is forgotten, an agent can report it with any principal. But its proofs are only valid for the real one.
func TestAgentCannotChargeAnotherPrincipal(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, func(c *Config) { c.MaxPrincipalBytes, c.MaxCompletedFrameworks = heirLimit, -1 })
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(withID(tenant("web"), "own")) // the master would recognize an ID that it has assigned
	task := command("t", agent, "cpus:1")
	task.Data = make([]byte, heirLimit*3/4)
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:2;mem:33;disk:1")},
		reserving("r", reservedFor("mem:1", "web", "eng/web")), grouping("e", task)))
	forged := withID(tenant("victim"), id)
	forged.Labels = labels(heirLimit / 4)
	report, op := r.reportOf(conn, agent, "h1", forged), r.ordered(conn)[0]
	op.Operation.Status, op.Operation.Principal = operationEnded(op, finished, 1).GetStatus(), "victim"
	report.Operations = append(report.Operations, op.GetOperation())
	r.step(Teardown{Framework: id})
	r.say(r.connect("instance-h1"), report)
	if s := r.m.State(); s.Task(id, "t") == nil || r.m.executors.len() != 1 || r.m.operations.len() != 1 {
		t.Fatal("the master has ignored part of the report")
	}
	if charged := r.m.present(holder{aPrincipal, "victim"}); charged > 0 {
		t.Errorf("the victim pays for %d bytes", charged)
	}
	if stream, id := r.subscribe(tenant("victim")); id == "" {
		t.Errorf("the victim can't subscribe: %s", r.refused(stream))
	}
}

// A status with many parts is slow to trim, so a step must handle fewer such tasks.
func TestTrimmingStatusesCountsAsWork(t *testing.T) {
	t.Parallel()
	steps := func(networks int) (n int) {
		h := newHeir(t, func(c *Config) { c.MaxPrincipalBytes = 3 * heirLimit })
		stream, id := h.subscribe(tenant("web"))
		h.fill(stream, id)
		for _, task := range h.report.GetTasks() {
			task.Statuses = [][]byte{encode(&mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: new("t")}, State: mesos.TaskState_TASK_RUNNING.Enum(),
				ContainerStatus: &mesos.ContainerStatus{NetworkInfos: slices.Repeat([]*mesos.NetworkInfo{{}}, networks)},
			})}
		}
		h.paced = true
		for h.failOver(); h.more(); {
			n++
		}
		return n
	}
	if few, many := steps(1), steps(1400); many < few+2 {
		t.Errorf("small statuses take %d more steps, and those with many parts %d", few, many)
	}
}
