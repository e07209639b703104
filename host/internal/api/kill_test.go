package api_test

import (
	"net/http"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func TestKillByOperator(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{auth: &policy{
		deny: func(_ authorizer.Subject, a authorizer.Action, task map[string]any) string {
			if a == authorizer.KillTask && task["id"] != "mine" {
				return "it is not yours"
			}
			return ""
		},
		filter: func(_ authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
			if a != authorizer.ViewTask {
				return nil
			}
			seen := authorizer.Compare(authorizer.Ne, authorizer.Field("id"), authorizer.Const(authorizer.StringValue("hidden")))
			return &authorizer.FilterAnswer{Predicate: seen}
		},
	}})
	c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "root", "name": "x"}`)
	for _, id := range []string{"mine", "seen", "hidden"} {
		s.launch(s.wait("OFFERS"), id, "run")
		s.update(id, "TASK_RUNNING")
	}
	const unknown = "no such task is running"
	for _, tt := range []struct {
		query  string
		status int
		says   string
	}{
		{"&task=nope", http.StatusNotFound, unknown},
		{"&task=hidden", http.StatusNotFound, unknown},
		{"&task=seen", http.StatusForbidden, "Principal 'ANY' is not authorized to kill_task: it is not yours"},
		{"", http.StatusBadRequest, "the query must name a `framework` and a `task`"},
		{"&task=mine&grace=soon", http.StatusBadRequest, `grace "soon" is not a duration such as 10s`},
		{"&task=mine&grace=-1s", http.StatusBadRequest, `grace "-1s" is not a duration such as 10s`},
		{"&task=mine&grace=5s", http.StatusAccepted, ""},
	} {
		if resp, text := c.do(t, "POST", "/kill?framework="+s.framework+tt.query, ""); resp.StatusCode != tt.status || text != tt.says {
			t.Errorf("%q: got %d %q, want %d %q", tt.query, resp.StatusCode, text, tt.status, tt.says)
		}
	}
	s.update("mine", "TASK_KILLED")
	if resp, _ := c.do(t, "GET", "/kill", ""); resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("GET: got %d, want 405", resp.StatusCode)
	}
}

// Operators can kill tasks that agents still have although no framework does.
func TestKillOfATaskWithoutFramework(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t), auth: &policy{deny: func(s authorizer.Subject, a authorizer.Action, _ map[string]any) string {
		if a == authorizer.KillTask && s.Principal != "alice" {
			return "only alice may"
		}
		return ""
	}}})
	used, err := resource.Parse("cpus:1", resource.DefaultRole)
	if err != nil {
		t.Fatal(err)
	}
	info, err := proto.Marshal(&mesos.TaskInfo{
		Name: proto.String("left"), TaskId: &mesos.TaskID{Value: proto.String("left")}, AgentId: &mesos.AgentID{Value: proto.String("")},
		Resources: wire.ToMesos(used, wire.Format{RefinedReservations: true}),
	})
	if err != nil {
		t.Fatal(err)
	}
	a := c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051", &linkv1.Task{
		FrameworkId: "F", ExecutorId: "left", TaskInfo: info, LatestState: int32(mesos.TaskState_TASK_RUNNING),
	})
	cpus := func() float64 { return c.loop.State().Agent(a.id).Total.Amount("cpus").Float() }
	eventually(t, func() bool { return cpus() == 3 })
	for _, tt := range []struct {
		who, task string
		status    int
	}{{"bob", "left", http.StatusNotFound}, {"alice", "nope", http.StatusNotFound}, {"alice", "left", http.StatusAccepted}} {
		if resp, text := c.do(t, "POST", "/kill?framework=F&task="+tt.task, "", as(tt.who, tt.who[:1])...); resp.StatusCode != tt.status {
			t.Errorf("%s as %s: got %d %q, want %d", tt.task, tt.who, resp.StatusCode, text, tt.status)
		}
	}
	eventually(t, func() bool { return cpus() == 4 })
}
