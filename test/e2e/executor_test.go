//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const patientAgent = `executor_reregistration_timeout = "15s"
executor_shutdown_grace_period = "200ms"`

// quickOffers is for tests that launch many times in a row.
const quickOffers = `config { allocation_interval = "20ms" }`

// endsBecause waits for a task's end, and checks its states and its reason.
func endsBecause(f *cluster.Framework, task, states string, reason mesos.TaskStatus_Reason) {
	f.T.Helper()
	if s := f.End(task, states); s.GetReason() != reason {
		f.T.Errorf("task %s, want the reason %s: %v", task, reason, s)
	}
}

// hasCPUs waits until the isolator has given an executor's container so many CPUs.
func hasCPUs(t *testing.T, a *cluster.Agent, s *mesos.TaskStatus, cpus float64) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprint("the container has CPUs: ", cpus), func() error {
		var seen []string
		for _, folder := range cgroupsOf(a, s) {
			for name, each := range map[string]float64{"cpu.shares": 1024, "cpu.weight": 100} {
				text, _ := os.ReadFile(filepath.Join(folder, name))
				if n, _ := strconv.ParseFloat(strings.TrimSpace(string(text)), 64); math.Abs(n-cpus*each) <= 1 {
					return nil
				}
				seen = append(seen, string(text))
			}
		}
		return fmt.Errorf("the weights are %q", seen)
	})
}

// Both examples run tasks, exchange messages, and lose nothing when the agent and the master are killed. The one in Go runs in an
// image, as an ordinary user.
func TestExampleExecutors(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers, Agent: patientAgent, AgentAuthorizer: true})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	all := exampleExecutors(t)
	for id, e := range all {
		e.ShutdownGracePeriod = &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(time.Minute))}
		f.LaunchIn(e, cluster.Shell(id+"-stays", "sleep 100000"), cluster.Shell(id+"-fails", "env; exit 3"))
		f.End(id+"-fails", "RUNNING FAILED")
		if env := f.SandboxFile(a, id, "stdout"); strings.Contains(env, "TOKEN") || !strings.Contains(env, "MESOS_EXECUTOR_ID="+id) {
			t.Errorf("the environment of a task of %s:\n%s", id, env)
		}
		s := f.Await(id+"-stays", mesos.TaskState_TASK_RUNNING)
		hasCPUs(t, a, s, 0.2)
		f.LaunchGroup(e, cluster.Shell(id+"-waits", "until test -e go; do sleep 0.1; done; touch went", cluster.In(nil)),
			cluster.Shell(id+"-killed", "sleep 100000", cluster.In(nil)))
		f.Await(id+"-killed", mesos.TaskState_TASK_RUNNING)
		hasCPUs(t, a, s, 0.4)
		f.MustSend(&scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: &scheduler.Call_Message{
			AgentId: s.GetAgentId(), ExecutorId: s.GetExecutorId(), Data: []byte("\x00\xff" + id),
		}})
		f.AwaitEvent("the echo", func(e *scheduler.Event) bool { return string(e.GetMessage().GetData()) == "\x00\xff"+id })
	}
	a.Kill()
	c.Master.Kill()
	sandboxes, _ := filepath.Glob(a.WorkDir() + "/slaves/*/frameworks/*/executors/*/runs/*-*")
	for _, dir := range sandboxes {
		cluster.Write(t, dir, "go", "")
		cluster.Eventually(t, "a task ends without an agent", func() error { return os.Remove(filepath.Join(dir, "went")) })
	}
	c.Master.Start()
	c.Restart(a)
	f.Resubscribe()
	for id := range all {
		f.Kill(id+"-killed", -1)
		f.End(id+"-killed", "RUNNING KILLED")
		f.End(id+"-waits", "RUNNING FINISHED")
	}
	listsExecutors(t, c, f.WholeOffer(3.6))
	for id := range all {
		f.ShutDown(f.Latest(id + "-stays"))
		f.End(id+"-stays", "RUNNING KILLED")
		f.ExecutorEnds(id, 0)
	}
	f.WholeOffer(0.4)
}

func exampleExecutors(t *testing.T) map[string]*mesos.ExecutorInfo {
	t.Helper()
	program, err := os.ReadFile(filepath.Join(cluster.Suite.Bin, "executor"))
	if err != nil {
		t.Fatal(err)
	}
	image := push(t, serveRegistry(t, nil)+"/executor:1", busybox(t, v1.Config{}, file{name: "executor", content: string(program), mode: 0o755}))
	inGo, inPython := cluster.CustomExecutor("go", "exec /executor"), cluster.CustomExecutor("python", "exec ./executor.py")
	inGo.Container, inGo.Command.User = cluster.Shell("", "", inImage(image)).GetContainer(), proto.String("nobody")
	inPython.Command.Uris = []*mesos.CommandInfo_URI{
		{Value: proto.String(filepath.Join(cluster.Suite.Root, "examples/executor-python/executor.py")), Executable: proto.Bool(true)},
	}
	return map[string]*mesos.ExecutorInfo{"go": inGo, "python": inPython}
}

func listsExecutors(t *testing.T, c *cluster.Cluster, o *mesos.Offer) {
	t.Helper()
	if len(o.GetExecutorIds()) != 2 {
		t.Errorf("the offer lists the executors %v", o.GetExecutorIds())
	}
	for _, address := range []string{c.Address, c.Agents[0].Address} {
		for path, want := range map[string]string{"/api/v1": "exec /executor", "/state": `"type":"CUSTOM"`} {
			if r := cluster.Ask(t, http.MethodPost, address, path, cluster.JSON.Media, []byte(`{"type":"GET_EXECUTORS"}`)); !strings.Contains(r.Body, want) {
				t.Errorf("%s%s lacks %s: %s", address, path, want, r.Body)
			}
		}
	}
}

func answered(t *testing.T, r cluster.Reply, status int, text string) {
	t.Helper()
	if r.Status != status || !strings.Contains(r.Body, text) {
		t.Errorf("got %d %q, want %d %q", r.Status, r.Body, status, text)
	}
}

func TestExecutorAPI(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers, Agent: patientAgent + "\nexecutor_heartbeat_interval = \"1s\""})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	refusesBadCalls(t, a)
	p, other := f.Puppet(a, "one"), f.Puppet(a, "other")
	first := cluster.Status("one", mesos.TaskState_TASK_RUNNING)
	answered(t, p.Update(first), 403, "Executor is not subscribed")
	f.LaunchIn(p.Info, cluster.Shell("withdrawn", ""), cluster.Shell("unheard", ""))
	f.Kill("withdrawn", -1)
	endsBecause(f, "withdrawn", "KILLED", mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH)
	container := p.Subscribe().GetContainerId()
	for _, want := range []string{"one", "unheard"} {
		if got := p.Await(executorv1.Event_LAUNCH).GetLaunch().GetTask(); got.GetTaskId().GetValue() != want {
			t.Fatalf("want task %s: %v", want, got)
		}
	}
	refusesBadUpdates(t, p, other)
	first.Data, first.ContainerStatus = []byte("payload"), &mesos.ContainerStatus{ContainerId: other.Subscribe().GetContainerId()}
	answered(t, p.Update(first), 202, "")
	s := f.Await("one", mesos.TaskState_TASK_RUNNING)
	if ack := p.Await(executorv1.Event_ACKNOWLEDGED); !bytes.Equal(ack.GetAcknowledged().GetUuid(), s.GetUuid()) || string(s.GetData()) != "payload" ||
		!proto.Equal(s.GetContainerStatus().GetContainerId(), container) || s.GetTimestamp() == 0 || s.GetContainerStatus().GetNetworkInfos() == nil {
		t.Errorf("the executor got %v, and the framework %v", ack, s)
	}
	p.Update(cluster.Status("one", mesos.TaskState_TASK_KILLING))
	f.Await("one", mesos.TaskState_TASK_KILLING)
	f.Kill("one", time.Hour)
	p.Await(executorv1.Event_KILL)
	p.Await(executorv1.Event_HEARTBEAT)

	a.Kill()
	c.Restart(a)
	p.Subscribe(first, cluster.Status("one", mesos.TaskState_TASK_STAGING), cluster.Status("other", mesos.TaskState_TASK_FAILED),
		cluster.Status("../nobody's", mesos.TaskState_TASK_FAILED))
	other.Subscribe(cluster.Status("other", mesos.TaskState_TASK_FINISHED))
	if k := p.Await(executorv1.Event_KILL).GetKill(); k.GetKillPolicy().GetGracePeriod().GetNanoseconds() != int64(time.Hour) {
		t.Errorf("the repeated KILL: %v", k)
	}
	endsBecause(f, "unheard", "DROPPED", mesos.TaskStatus_REASON_AGENT_RESTARTED)
	f.End("other", "FINISHED")
	f.ShutDown(s) // which it ignores
	p.Await(executorv1.Event_SHUTDOWN)
	endsBecause(f, "one", "RUNNING KILLING FAILED", mesos.TaskStatus_REASON_EXECUTOR_TERMINATED)
	f.ExecutorEnds("one", 9)
	answered(t, p.Update(first), 401, "isn't that of an executor that runs")
	f.Teardown()
	other.Await(executorv1.Event_SHUTDOWN)
	cluster.Subscribe(t, c).WholeOffer(4)
}

func refusesBadCalls(t *testing.T, a *cluster.Agent) {
	t.Helper()
	post := func(media, body string, header ...string) cluster.Reply {
		return cluster.Ask(t, http.MethodPost, a.Address, "/slave(1)"+cluster.ExecutorPath, media, []byte(body), header...)
	}
	const ids, json = `{"executor_id": {"value": "x"}, "framework_id": {"value": "y"}, `, "application/json"
	answered(t, cluster.Ask(t, http.MethodGet, a.Address, cluster.ExecutorPath, "", nil), 405, "Expecting one of { 'POST' }")
	answered(t, post("", "{}"), 400, "Content-Type")
	answered(t, post("text/plain", "{}"), 415, "Content-Type")
	answered(t, post(json, "{"), 400, "Failed to parse body into JSON")
	answered(t, post(json, `{"type": "UPDATE"}`), 400, "Missing required fields: executor_id, framework_id")
	answered(t, post(json, ids+`"type": "UPDATE"}`), 400, "Expecting 'update' to be present")
	answered(t, post(json, ids+`"type": "SUBSCRIBE", "subscribe": {}}`, "Accept", "text/html"), 406, "Accept")
	answered(t, post(json, ids+`"type": "SUBSCRIBE", "subscribe": {}}`), 400, "Framework cannot be found")
	answered(t, post(json, ids+`"type": "HEARTBEAT"}`), 202, "")
}

func refusesBadUpdates(t *testing.T, p, other *cluster.Puppet) {
	t.Helper()
	for text, wrong := range map[string]*mesos.TaskStatus{
		"Failed to validate Executor::Call: Not a valid UUID": {Uuid: []byte("short")},
		"with invalid source, expecting 'SOURCE_EXECUTOR'":    {Source: mesos.TaskStatus_SOURCE_MASTER.Enum()},
		"Received TASK_STAGING":                               {State: mesos.TaskState_TASK_STAGING.Enum()},
		"Received TASK_UNREACHABLE":                           {State: mesos.TaskState_TASK_UNREACHABLE.Enum()},
		"does not match":                                      {ExecutorId: other.Info.GetExecutorId()},
		"status.data has":                                     {Data: make([]byte, 3<<20)},
	} {
		s := cluster.Status("one", mesos.TaskState_TASK_FAILED)
		proto.Merge(s, wrong)
		answered(t, p.Update(s), 400, text)
	}
	foreign, thief := cluster.Status("other", mesos.TaskState_TASK_FAILED), *other
	answered(t, p.Update(foreign), 403, "not given to this executor")
	thief.Token = p.Token
	answered(t, thief.Update(foreign), 403, "belongs to another executor")
	thief.Token = other.Token[:strings.LastIndex(other.Token, ".")] + p.Token[strings.LastIndex(p.Token, "."):]
	answered(t, thief.Update(foreign), 401, "")
}

func TestExecutorsThatFail(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers, Agent: `executor_shutdown_grace_period = "200ms"`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	victim, frozen := f.Puppet(a, "victim"), f.Puppet(a, "frozen")
	frozen.Run()
	for _, p := range cluster.ProcessesOf(t, victim.Run())[1:] {
		_ = syscall.Kill(p.PID, syscall.SIGKILL)
	}
	endsBecause(f, "victim", "RUNNING FAILED", mesos.TaskStatus_REASON_EXECUTOR_TERMINATED)
	f.ExecutorEnds("victim", 9)
	f.LaunchIn(cluster.CustomExecutor("frozen", "another command"), cluster.Shell("changed", ""))
	endsBecause(f, "changed", "ERROR", mesos.TaskStatus_REASON_TASK_INVALID)
	missing := cluster.CustomExecutor("victim", "true") // the id is free again
	missing.Command.Uris = []*mesos.CommandInfo_URI{{Value: proto.String("/no/such/file")}}
	f.LaunchIn(missing, cluster.Shell("missing", ""))
	endsBecause(f, "missing", "FAILED", mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED)

	a.Kill()
	c.Site.Agent = "executor_registration_timeout = \"200ms\"\nexecutor_reregistration_timeout = \"200ms\""
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	c.Restart(a)
	endsBecause(f, "frozen", "RUNNING GONE", mesos.TaskStatus_REASON_EXECUTOR_REREGISTRATION_TIMEOUT)
	f.LaunchIn(cluster.CustomExecutor("mute", "sleep 100000"), cluster.Shell("mute", ""))
	endsBecause(f, "mute", "FAILED", mesos.TaskStatus_REASON_EXECUTOR_REGISTRATION_TIMEOUT)
	f.WholeOffer(4)
}

// One executor runs many tasks, of which its agent remembers 200. After a reboot, the agent has its ID but no executors.
func TestExecutorUntilReboot(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Allocator: quickOffers})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	tasks := []*mesos.TaskInfo{cluster.Shell("stays", "sleep 100000", cluster.Resources(cluster.Scalar("mem", 1024)))}
	for i := range 201 {
		tasks = append(tasks, cluster.Shell(fmt.Sprint("short-", i), "true", cluster.Resources(cluster.Scalar("cpus", 0.01))))
	}
	f.LaunchIn(cluster.CustomExecutor("e", "exec "+filepath.Join(cluster.Suite.Bin, "executor")), tasks...)
	for _, task := range tasks[1:] {
		f.End(task.GetTaskId().GetValue(), "RUNNING FINISHED")
	}
	cluster.Eventually(t, "the oldest task is forgotten", func() error {
		if n := strings.Count(cluster.Ask(t, http.MethodGet, a.Address, "/state", "", nil).Body, "name of short-"); n != 200 {
			return fmt.Errorf("there are %d", n)
		}
		return nil
	})
	s := f.Await("stays", mesos.TaskState_TASK_RUNNING)
	a.Kill()
	_ = syscall.Kill(cluster.InitOf(t, s).PID, syscall.SIGKILL)
	reboot(c, a)
	f.End("stays", "RUNNING GONE")
	f.ExecutorEnds("e", -1)
	o := f.WholeOffer(4)
	if err := f.Accept(o, cluster.Sleeper("command")); err != nil || !proto.Equal(o.GetAgentId(), s.GetAgentId()) {
		t.Fatalf("%v: %v", o, err)
	}
	f.ShutDown(f.Await("command", mesos.TaskState_TASK_RUNNING))
	f.End("command", "STARTING RUNNING KILLED")
}
