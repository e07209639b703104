package agent

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// large gives a task a description of 3.9 MiB, and almost no resources.
func large(_ *mesos.FrameworkInfo, ti *mesos.TaskInfo) {
	ti.Data = make([]byte, 4000<<10)
	for _, r := range ti.Resources {
		r.Scalar.Value = proto.Float64(0.01)
	}
}

// Large tasks use up only their own principal's memory, get it back when they end, and aren't remembered for long.
func TestLargeTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.start()
	r.connect()
	r.register()
	var containers []string
	for i := range 6 {
		containers = append(containers, r.run(fmt.Sprint(i), large))
	}
	r.say(runMessage("f1", "refused", large))
	if s := r.lastUpdate("refused"); s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "more than 48 MiB") {
		t.Errorf("status %v", s)
	}
	r.launch("small") // the refused task doesn't count
	r.say(runMessage("f2", "other", large, func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Principal = proto.String("other") }))
	if r.a.task("f2", "other").container() == nil {
		t.Error("another principal's task was refused")
	}
	for i, c := range containers {
		r.exited(c, 0)
		r.ack(fmt.Sprint(i))
	}
	r.launch("again", large)
	if kept := r.a.State().Framework("f1").Completed; len(kept) != 1 || kept[0].ID != "5" {
		t.Errorf("the agent remembers %d large tasks, want the last one", len(kept))
	}
}

// A container takes much more of the agent's memory than a tiny task's description does.
func TestContainersCount(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	tiny := with(func(ti *mesos.TaskInfo) { ti.Resources = nil })
	r.run("first", tiny)
	const room = 100 << 10
	r.a.quota.Charge("", defaultPrincipalBytes-room-r.a.quota.used[""])
	launched := 0
	for i := range 50 {
		if r.say(runMessage("f1", fmt.Sprint(i), tiny)); r.a.task("f1", fmt.Sprint(i)).container() == nil {
			break
		}
		launched++
	}
	if launched == 0 || launched > room/containerBytes {
		t.Fatalf("%d containers fit into %d bytes", launched, room)
	}
	r.ack(fmt.Sprint(launched))
	r.exited(r.a.task("f1", "0").container().id, 0)
	for r.a.task("f1", "0") != nil {
		r.ack("0")
	}
	r.launch("again", tiny)
}

// The docs say that a principal can run 1,700 to 1,900 ordinary tasks on an agent.
func TestOrdinaryTasksFit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("first")
	fit := func(id string, options ...taskOption) int {
		before := r.a.quota.used[""]
		r.run(id, options...)
		return defaultPrincipalBytes / (r.a.quota.used[""] - before)
	}
	plain, checked := fit("plain"), fit("checked", with(func(ti *mesos.TaskInfo) {
		ti.Check = &mesos.CheckInfo{Type: mesos.CheckInfo_HTTP.Enum(), Http: &mesos.CheckInfo_Http{Port: proto.Uint32(80)}}
		ti.HealthCheck = &mesos.HealthCheck{Type: mesos.HealthCheck_HTTP.Enum(), Http: &mesos.HealthCheck_HTTPCheckInfo{Port: proto.Uint32(80)}}
	}))
	if plain < 1900 || plain > 2100 || checked < 1700 {
		t.Errorf("%d plain tasks fit, and %d with checks; if that's intended, update the docs", plain, checked)
	}
}

// Tasks that were refused or have ended have no container. They must not keep others out while they wait for acknowledgements.
func TestEndedTasksHaveNoContainers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	tiny := with(func(ti *mesos.TaskInfo) { ti.Resources = nil })
	const each = 10
	for i := range each {
		r.say(runMessage("f1", fmt.Sprint("refused", i), with(func(ti *mesos.TaskInfo) { ti.Resources[0].Scalar.Value = proto.Float64(1e6) })))
		r.exited(r.run(fmt.Sprint("ended", i), tiny), 0)
	}
	before := r.a.quota.used[""]
	r.start()
	if after := r.a.quota.used[""]; len(r.a.frameworks["f1"].tasks) != 2*each || max(before, after) >= each*containerBytes {
		t.Errorf("%d tasks count as %d bytes, and as %d after a restart", len(r.a.frameworks["f1"].tasks), before, after)
	}
}

// An image or a server can make the message of a tiny task long, and its framework needn't acknowledge it.
func TestLongMessages(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	tiny := with(func(ti *mesos.TaskInfo) { ti.Resources = nil })
	for i := range 5 {
		r.run(fmt.Sprint("large", i), large) // so that fewer tasks fill the rest
	}
	fail := func(container string) {
		r.container(containerizer.Failed{ID: container, Message: strings.Repeat("x", 64<<10)})
	}
	late := r.launch("late", tiny)
	for i := 0; r.a.quota.used[""] < defaultPrincipalBytes-2*containerBytes; i++ {
		if fail(r.launch(fmt.Sprint(i), tiny)); i > defaultPrincipalBytes/maxStatusMessage {
			t.Fatal("the messages don't count")
		}
	}
	r.a.quota.Charge("", 1<<20)
	fail(late)
	r.a.quota.Charge("", -1<<20)
	if first, last := len(r.lastUpdate("0").GetMessage()), len(r.lastUpdate("late").GetMessage()); first < maxStatusMessage || last > 2*shortMessage {
		t.Errorf("the first message has %d bytes, and the one over the limit has %d", first, last)
	}
	if kept := r.a.task("f1", "0").own.end.failed.Message; kept != "" {
		t.Errorf("the container keeps %d bytes of the message", len(kept))
	}
	refuses := func(id string) {
		t.Helper()
		small := with(func(ti *mesos.TaskInfo) { ti.Data = make([]byte, 10*containerBytes) }) // the restart frees five
		if r.say(runMessage("f1", id, tiny, small)); r.a.task("f1", id).container() != nil {
			t.Errorf("task %s was launched, though the principal's memory is full", id)
		}
	}
	refuses("more")
	r.start()
	r.register()
	refuses("after a restart")
}

// A principal's tasks share one quota with what the daemon keeps for its containers.
func TestQuotaIsShared(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.start()
	r.connect()
	r.register()
	if !r.a.quota.Claim("", 36<<20) {
		t.Fatal("an empty quota has no room")
	}
	r.run("fits", large)
	r.say(runMessage("f1", "refused", large))
	if s := r.lastUpdate("refused"); s.GetState() != mesos.TaskState_TASK_FAILED {
		t.Errorf("status %v", s)
	}
	if r.a.quota.Claim("", 6<<20) {
		t.Error("the task doesn't count against containers")
	}
	r.a.quota.Charge("", -36<<20)
	r.run("again", large)
}

// Each status of a task repeats its networks, and the agent keeps several.
func TestNetworksCountForEachStatus(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	const size = 16_000
	r.launch("task", with(func(ti *mesos.TaskInfo) {
		ti.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{
			{Name: new("first"), Groups: []string{strings.Repeat("g", size)}}, {Name: new("second")},
		}}
	}))
	if got := r.a.quota.used[""]; got < 6*size {
		t.Errorf("the task counts as %d bytes, want two copies of its networks for the description and four for statuses", got)
	}
}

// The statuses of a task in a group repeat its executor's networks.
func TestNetworksOfExecutorCountForEachStatus(t *testing.T) {
	t.Parallel()
	const size = 16_000
	info := &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("pod")}, Container: &mesos.ContainerInfo{
		Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{Groups: []string{strings.Repeat("g", size)}}},
	}}
	task := &mesos.TaskInfo{Name: new("task"), TaskId: &mesos.TaskID{Value: new("task")}, AgentId: &mesos.AgentID{Value: new("agent")}, Executor: info}
	if got := sizeOf(encode(task)); got < 6*size {
		t.Errorf("the task counts as %d bytes, want two copies of the networks for the description and four for statuses", got)
	}
}

// The agent keeps a stream open to each isolator for each container.
func TestIsolatorsCount(t *testing.T) {
	t.Parallel()
	charged := func(isolators int) (running, ended int) {
		r := newRig(t)
		r.register()
		r.a.cfg.Isolators = isolators
		container := r.run("task")
		running = r.a.quota.used[""]
		r.exited(container, 0)
		return running, r.a.quota.used[""]
	}
	running, ended := charged(1)
	if more, left := charged(3); more < running+8<<10 || left != ended {
		t.Errorf("with three isolators, a task counts as %d bytes and then %d; with one, as %d and then %d", more, left, running, ended)
	}
}

func TestIsolatorsCountForExecutors(t *testing.T) {
	t.Parallel()
	charged := func(isolators int) int {
		r := newRig(t)
		r.a.cfg.Isolators = isolators
		r.runExecutor()
		return r.a.quota.used[""]
	}
	if one, three := charged(1), charged(3); three != one+2*watchBytes {
		t.Errorf("an executor counts as %d bytes with one isolator, and as %d with three", one, three)
	}
}
