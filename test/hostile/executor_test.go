//go:build linux

package hostile

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An executor gives a tenant nothing that policies deny to its tasks, and its floods don't harm others.
func TestExecutors(t *testing.T) {
	t.Parallel() // it mostly waits
	c := configure(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	c.Agents[0].OpenFiles = agentFiles
	c.Start()
	b := newBystander(t, c)
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.NotAcknowledging)
	smuggle(f)
	hoardMemory(f)
	p := f.Puppet(a, "flood")
	first := p.Run()
	for _, who := range []cluster.Login{{}, c.Site.Operator} {
		r := cluster.Ask(t, http.MethodPost, a.Address, cluster.ExecutorPath, cluster.JSON.Media, []byte("{}"), who.Header()...)
		if r.Status != http.StatusUnauthorized || r.Header.Get("WWW-Authenticate") != `Bearer realm="mesos-agent-executor"` {
			t.Errorf("as %q: %+v", who.Principal, r)
		}
	}
	p.Update(cluster.Status("bystanders-task", mesos.TaskState_TASK_FAILED))
	data := make([]byte, 512<<10)
	b.endures(func() {
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				for range 100 {
					_ = f.Send(&scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: &scheduler.Call_Message{ // which it never reads
						AgentId: first.GetAgentId(), ExecutorId: first.GetExecutorId(), Data: data,
					}})
					p.Call(&executorv1.Call{Type: executorv1.Call_MESSAGE.Enum(), Message: &executorv1.Call_Message{Data: data}})
					s := cluster.Status("flood", mesos.TaskState_TASK_RUNNING)
					if s.Data = data; p.Update(s).Status == http.StatusServiceUnavailable {
						return
					}
				}
				t.Error("the agent takes any number of updates")
			})
		}
		all.Wait()
	})
	if r := p.Update(cluster.Status("flood", mesos.TaskState_TASK_FINISHED)); r.Status != http.StatusAccepted {
		t.Errorf("the task can't end: %+v", r)
	}
	cluster.Eventually(t, "the hoarder is shut down", func() error { // its FAILURE may get lost in the flood
		r := cluster.Ask(t, http.MethodPost, c.Address, "/api/v1", cluster.JSON.Media, []byte(`{"type":"GET_EXECUTORS"}`), mallory.Header()...)
		if strings.Contains(r.Body, "hoarder") || !strings.Contains(a.Output(), "it uses the resources of tasks that have ended") {
			return errors.New(r.Body)
		}
		return nil
	})
	for who, sees := range map[cluster.Login]bool{mallory: true, shop: false} {
		if r := cluster.Ask(t, http.MethodGet, c.Address, "/state", "", nil, who.Header()...); strings.Contains(r.Body, `"flood"`) != sees {
			t.Errorf("%s gets %s", who.Principal, r.Body)
		}
	}
	f.StepAside()
	fillSocket(t, socketOf(t, a, mallory), p.Token)
	b.framework.StepBack()
	b.framework.LaunchIn(exampleExecutor("honest"), cluster.Shell("honest", "true"))
	b.framework.End("honest", "RUNNING FINISHED")
}

// An agent that relies on its master's authentication asks for tokens after a restart, too, before it has reached a master.
func TestExecutorsAfterRestart(t *testing.T) {
	c := configure(t, cluster.Site{})
	a := c.Agents[0]
	c.Site.Agent, c.Site.AgentAuthorizer = `executor_shutdown_grace_period = "100ms"`, false
	cluster.Write(t, a.Dir, "agent.hcl", c.AgentConfig(a))
	c.Start()
	f := cluster.Subscribe(t, c, as(shop))
	p := f.Puppet(a, "victim")
	c.Master.End(syscall.SIGTERM)
	a.Kill()
	a.Start()
	cluster.Eventually(t, "the agent has recovered", func() error { return cluster.GetJSON(a.Address, "/state", nil) })
	call := fmt.Sprintf(`{"type":"SUBSCRIBE","subscribe":{},"framework_id":{"value":%q},"executor_id":{"value":"victim"}}`, f.ID.GetValue())
	r, err := http.Post("http://"+a.Address+cluster.ExecutorPath, cluster.JSON.Media, strings.NewReader(call))
	if err != nil {
		t.Fatal(err)
	}
	if _ = r.Body.Close(); r.StatusCode != http.StatusUnauthorized {
		t.Errorf("a stranger who subscribes as the executor gets %s", r.Status)
	}
	p.Subscribe()
}

const agentFiles = 600

func exampleExecutor(id string) *mesos.ExecutorInfo {
	e := cluster.CustomExecutor(id, "exec "+filepath.Join(cluster.Suite.Bin, "executor"))
	e.ShutdownGracePeriod = &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(time.Hour))}
	return e
}

// hoardMemory launches an executor without resources, which keeps the memory of a task that has ended.
func hoardMemory(f *cluster.Framework) {
	e := exampleExecutor("hoarder")
	e.Resources = nil
	f.LaunchIn(e, cluster.Shell("hoarder", "head -c 50000000 /dev/zero >/dev/shm/mine", cluster.Resources(cluster.Scalar("mem", 200))))
}

// fillSocket begins more requests on a socket for executors than the agent can open files, half of them with a valid token.
func fillSocket(t *testing.T, socket, token string) {
	t.Helper()
	for i := range agentFiles + 100 {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n{",
			cluster.ExecutorPath, token[i%2:])
	}
}

// smuggle hides root and a path of the machine in each place of a launch.
func smuggle(f *cluster.Framework) {
	etc := &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Volumes: []*mesos.Volume{
		{Mode: mesos.Volume_RO.Enum(), HostPath: proto.String("/etc"), ContainerPath: proto.String("etc")},
	}}
	root, custom, pod := cluster.CustomExecutor("e", "true"), cluster.CustomExecutor("e", "true"), cluster.DefaultExecutor("e")
	root.Command.User, custom.Container, pod.Container = proto.String("root"), etc, etc
	f.LaunchGroup(root, cluster.Shell("0", "true", cluster.User("nobody")))
	f.LaunchIn(custom, cluster.Shell("1", ""))
	f.LaunchGroup(pod, cluster.Shell("2", "true"))
	f.LaunchGroup(cluster.DefaultExecutor("e"), cluster.Shell("3", "true"), cluster.Shell("4", "true", func(t *mesos.TaskInfo) { t.Container = etc }))
	f.LaunchGroup(root, cluster.Shell("decoy", "true", cluster.In(cluster.CustomExecutor("e", "true"))))
	f.End("decoy", "ERROR")
	for i := range 5 {
		if s := f.End(fmt.Sprint(i), "ERROR"); !strings.HasSuffix(s.GetReason().String(), "UNAUTHORIZED") || s.GetSource() != mesos.TaskStatus_SOURCE_MASTER {
			f.T.Errorf("%v", s)
		}
	}
}

// A tenant can't fill a daemon with copies of its tasks, which are longer in JSON, by not reading its lists.
func TestUnreadTasks(t *testing.T) {
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf), cluster.NotAcknowledging)
	named := func(text string) cluster.Change {
		return func(t *mesos.TaskInfo) { t.Name = new(strings.Repeat(text, 3900<<10)) }
	}
	o := f.Roomy()
	if err := f.Accept(o, cluster.Shell("binary", "true", named("\x01"))); err == nil || !strings.Contains(err.Error(), "control characters") {
		t.Fatalf("a task that is six times as long in JSON: %v", err)
	}
	f.Decline(o, 0)
	p := f.Puppet(a, "e")
	p.Run()
	for i := range 5 {
		f.LaunchIn(p.Info, cluster.Shell(fmt.Sprint(i), "", named(`"`)))
		p.Await(executorv1.Event_LAUNCH)
	}
	for range 40 { // they wait for their acknowledgement, so the agent keeps them all
		s := cluster.Status("0", mesos.TaskState_TASK_RUNNING)
		s.Message, s.Labels = new(strings.Repeat("\x01", 16<<10)), &mesos.Labels{Labels: []*mesos.Label{{Key: new(strings.Repeat("\x01", 31<<10))}}}
		if r := p.Update(s); r.Status != http.StatusAccepted {
			t.Fatalf("%+v", r)
		}
	}
	f.StepAside()
	newBystander(t, c).endures(func() {
		var all sync.WaitGroup
		all.Go(func() { leaveUnread(t, a.Address, "/api/v1", `{"type":"GET_TASKS"}`, 1, 8) })
		leaveUnread(t, c.Address, "/state", "", 1, 8)
		all.Wait()
	})
}

// leaveUnread asks for a list in JSON several times, and reads only the beginning of the responses. The first few must begin,
// and the others must wait for them.
func leaveUnread(t *testing.T, address, path, body string, few, times int) {
	var last net.Conn
	for i := range times {
		conn := ask(t, address, fmt.Sprint(path, "?", i), body)
		if last = conn; i < few && !begins(conn, cluster.Timeout) {
			t.Errorf("no response from %s%s", address, path)
		}
	}
	if begins(last, time.Second) {
		t.Errorf("%s%s has more than %d responses in memory", address, path, few)
	}
}

func begins(conn net.Conn, within time.Duration) bool {
	_ = conn.SetReadDeadline(time.Now().Add(within))
	got := make([]byte, 2000)
	_, err := io.ReadFull(conn, got)
	return err == nil && strings.HasPrefix(string(got), "HTTP/1.1 200")
}

// A SUBSCRIBE has a few bytes, but makes the agent decode and send the executor's description. So that counts toward the principal's rate.
func TestResubscribingExecutor(t *testing.T) {
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	p := f.Puppet(a, "e", func(e *mesos.ExecutorInfo) { e.Data = make([]byte, 3<<20) })
	p.Run()
	var all sync.WaitGroup
	var limited atomic.Bool
	for range 40 {
		all.Go(func() {
			r := p.Call(&executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum(), Subscribe: &executorv1.Call_Subscribe{}})
			if r.Status == http.StatusServiceUnavailable && strings.Contains(r.Body, "too much data") {
				limited.Store(true)
				_ = f.Send(&scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()}) // ends the last stream
			}
		})
	}
	if all.Wait(); !limited.Load() {
		t.Error("the agent sends the description any number of times")
	}
}
