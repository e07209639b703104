//go:build linux

package hostile

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An executor gives a tenant nothing that policies deny to its tasks, and can't queue updates without end.
func TestExecutors(t *testing.T) {
	t.Parallel() // it mostly waits
	c := start(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	b := newBystander(t, c)
	a, f := c.Agents[0], cluster.Subscribe(t, c, as(mallory), cluster.NotAcknowledging)
	smuggle(f)
	hoardMemory(f)
	p := f.Puppet(a, "flood")
	p.Run()
	for _, who := range []cluster.Login{{}, c.Site.Operator} {
		r := cluster.Ask(t, http.MethodPost, a.Address, cluster.ExecutorPath, cluster.JSON.Media, []byte("{}"), who.Header()...)
		if r.Status != http.StatusUnauthorized || r.Header.Get("WWW-Authenticate") != `Bearer realm="mesos-agent-executor"` {
			t.Errorf("as %q: %+v", who.Principal, r)
		}
	}
	p.Update(cluster.Status("bystanders-task", mesos.TaskState_TASK_FAILED))
	for n := 0; p.Update(cluster.Status("flood", mesos.TaskState_TASK_RUNNING)).Status != http.StatusServiceUnavailable; n++ {
		if n == 1000 {
			t.Fatal("the agent takes any number of updates")
		}
	}
	b.unharmed()
	if r := p.Update(cluster.Status("flood", mesos.TaskState_TASK_FINISHED)); r.Status != http.StatusAccepted {
		t.Errorf("the task can't end: %+v", r)
	}
	cluster.Eventually(t, "the hoarder is shut down", func() error {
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
	b.framework.StepBack()
	b.framework.LaunchIn(exampleExecutor("honest"), cluster.Shell("honest", "true"))
	b.framework.End("honest", "RUNNING FINISHED")
}

// An agent that relies on its master's authentication asks for tokens after a restart, too, before it has reached a master.
func TestExecutorsAfterRestart(t *testing.T) {
	t.Parallel()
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
