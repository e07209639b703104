package master

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// remoteAgent is an agent with a certificate. It reports everything that the master has sent it. The master's limits are a hundredth of the
// defaults.
type remoteAgent struct {
	*rig
	conn   ConnID
	id     string
	report *linkv1.Register
	infos  map[string][]byte
}

func newRemoteAgent(t *testing.T) *remoteAgent {
	r := newRig(t, func(c *Config) { c.MaxAgentBytes, c.MaxPrincipalBytes = 100<<20/100, 64<<20/100 })
	a := &remoteAgent{rig: r, report: &linkv1.Register{}, infos: map[string][]byte{}}
	a.reconnect()
	return a
}

// listen handles the messages that the master has sent to the agent.
func (a *remoteAgent) listen() {
	for _, msg := range a.links[a.conn] {
		if run := msg.GetRunTask(); run != nil {
			info := &mesos.FrameworkInfo{}
			mustDecode(run.GetFrameworkInfo(), info)
			id := info.GetId().GetValue()
			a.infos[id] = run.GetFrameworkInfo()
			a.report.Tasks = append(a.report.Tasks, &linkv1.Task{
				FrameworkId: id, TaskInfo: run.GetTaskInfo(), Proof: run.GetProof(), LatestState: int32(mesos.TaskState_TASK_RUNNING),
			})
		}
		if u := msg.GetUpdateFramework(); u != nil {
			a.infos[u.GetFrameworkId()] = u.GetFrameworkInfo()
		}
		if op := msg.GetApplyOperation(); op != nil {
			ended := operationEnded(op, finished, 1)
			op.Operation.Status = ended.GetStatus()
			a.report.Operations = append(a.report.Operations, op.GetOperation())
			a.say(a.conn, ended)
		}
	}
	a.links[a.conn] = nil
}

// reconnect fails the test if the master refuses the agent, or loses one of its tasks.
func (a *remoteAgent) reconnect() {
	a.t.Helper()
	a.listen()
	all := registering(agentInfo(a.id, "h1"), a.report.GetTasks())
	all.Operations = a.report.GetOperations()
	for _, info := range a.infos {
		all.FrameworkInfos = append(all.FrameworkInfos, info)
	}
	a.conn = a.connectAs("remote", "i")
	if a.say(a.conn, all); a.refusal(a.conn) != "" {
		a.t.Fatalf("the agent is refused: %s", a.refusal(a.conn))
	}
	if a.id = a.registered(a.conn); a.m.tasks.len() != len(all.GetTasks()) {
		a.t.Fatalf("the master has %d of the agent's %d tasks", a.m.tasks.len(), len(all.GetTasks()))
	}
}

// failOver elects a new master, to which the agent connects twice.
func (a *remoteAgent) failOver() {
	a.t.Helper()
	a.listen()
	a.cfg.ID += "x"
	a.elect()
	a.reconnect()
	a.reconnect()
}

// occupy subscribes a framework and launches a task. It reports whether both worked.
func (a *remoteAgent) occupy(principal string) (stream StreamID, info *mesos.FrameworkInfo, ok bool) {
	info = tenant(principal)
	info.Checkpoint, info.FailoverTimeout = new(true), new(3e7)
	if a.m.checkMemory(principal, sizeOf(info, nil)) != nil {
		return "", nil, false
	}
	stream, id := a.subscribe(info)
	a.call(id, stream, accepting([]string{a.mustOffer(id, "eng/web", a.id, "mem:1")}, command("t", a.id, "mem:1")))
	return stream, withID(info, id), a.m.State().Task(id, "t") != nil
}

// An agent reports the frameworks of its tasks, and their descriptions can grow after the tasks are launched.
func TestFrameworksCannotLockAgentOut(t *testing.T) {
	t.Parallel()
	for name, grow := range map[string]func(*mesos.FrameworkInfo){
		"many frameworks": func(*mesos.FrameworkInfo) {},
		"labels": func(info *mesos.FrameworkInfo) {
			info.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: new(strings.Repeat("x", 31<<10))}}}
		},
		"roles": func(info *mesos.FrameworkInfo) {
			for n := range 25 {
				info.Roles = append(info.Roles, fmt.Sprint("eng/web/", n))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newRemoteAgent(t)
			for range 3 {
				for stream, info, ok := a.occupy("mallory"); ok; stream, info, ok = a.occupy("mallory") {
					grow(info)
					a.call(info.GetId().GetValue(), stream, &scheduler.Call{
						Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info},
					})
				}
				a.reconnect()
				a.failOver()
			}
			if _, _, ok := a.occupy("shop"); !ok {
				t.Error("another tenant can't launch a task")
			}
			a.markGone(a.id, 1)
			if l := a.m.launched; len(l.ofTenant)+len(l.onPeer)+len(l.frameworks) > 0 {
				t.Errorf("without the agent, the master still counts %v", l)
			}
		})
	}
}

// An agent reports every operation whose final status hasn't been acknowledged.
func TestOperationsCannotLockAgentOut(t *testing.T) {
	t.Parallel()
	a := newRemoteAgent(t)
	stream, id := a.subscribe(tenant("mallory"))
	kept := reservedFor("mem:1", "mallory", "eng/web")
	for n := range 3 {
		var ops []*mesos.Offer_Operation
		for i := range 50 {
			ops = append(ops, reserving(fmt.Sprint("r", n, "-", i), kept), unreserving(fmt.Sprint("u", n, "-", i), kept))
		}
		a.call(id, stream, acceptingOps([]string{a.mustOffer(id, "eng/web", a.id, "mem:1")}, ops...))
		a.listen()
	}
	if n := len(a.report.GetOperations()); n < 50 {
		t.Fatalf("only %d operations were applied", n)
	}
	a.reconnect()
	a.failOver()
}

// A framework gets its tasks and its whole description back, even if the master has kept only a brief one.
func TestBriefFrameworkReturns(t *testing.T) {
	t.Parallel()
	a := newRemoteAgent(t)
	stream, info, _ := a.occupy("shop")
	id := info.GetId().GetValue()
	info.Roles = append(info.Roles, "eng/db", "eng/ci")
	a.call(id, stream, &scheduler.Call{Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info}})
	for budget, roles := range map[int]int{1 << 20: 0, 100 << 20: 3} {
		a.cfg.MaxAgentBytes = budget
		a.failOver()
		if f := a.m.State().Framework(id); len(f.Roles) != roles || f.Principal != "shop" || !f.Checkpoint || !f.Capabilities.PartitionAware() {
			t.Errorf("with a budget of %d, the recovered framework is %v", budget, f.Info())
		}
		if a.subscribe(info); len(a.m.State().Framework(id).Roles) != 3 || a.m.State().Task(id, "t") == nil {
			t.Errorf("with a budget of %d, the framework lacks its roles or its task", budget)
		}
	}
}
