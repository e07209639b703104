package master

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An agent that has missed a teardown is told at once if the master can know about it. Otherwise the failover timeout starts again.
func TestAgentMissesTeardown(t *testing.T) {
	t.Parallel()
	forget := func(r *rig) {
		_, next := r.subscribe(of("web", ""))
		r.step(Teardown{Framework: next})
	}
	for name, c := range map[string]struct {
		id        string
		meanwhile func(*rig)
		wait      time.Duration
	}{
		"forgotten":               {"", forget, 0},
		"forgotten, with own ID":  {"own", forget, time.Hour},
		"a new master is elected": {"", (*rig).elect, time.Hour},
	} {
		r := newRig(t, func(c *Config) { c.MaxCompletedFrameworks, c.PingInterval = 1, 2*time.Hour })
		conn, agent := r.agent("h1")
		info := of("web", c.id)
		info.FailoverTimeout = proto.Float64(3600)
		stream, id := r.subscribe(info)
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
		r.step(AgentGone{Conn: conn})
		r.step(Teardown{Framework: id})
		c.meanwhile(r)
		conn = r.connect("instance-h1")
		r.say(conn, registering(agentInfo(agent, "h1"), []*linkv1.Task{linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1)}, withID(info, id)))
		told := func() bool {
			return slices.ContainsFunc(r.links[conn], func(m *linkv1.ToAgent) bool { return m.GetShutdownFramework().GetFrameworkId() == id })
		}
		if told() != (c.wait == 0) {
			t.Errorf("%s: told at once: %t", name, told())
		}
		if r.advance(c.wait); !told() || r.m.State().Framework(id) != nil {
			t.Errorf("%s: the framework is still there after %s", name, c.wait)
		}
	}
}
