package api_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// ownOnly returns a policy that lets principals see and tear down only their own frameworks, and see no roles.
func ownOnly() *policy {
	return &policy{
		deny: func(s authorizer.Subject, a authorizer.Action, o map[string]any) string {
			if a == authorizer.TeardownFramework && o["principal"] != s.Principal {
				return "not yours"
			}
			return ""
		},
		filter: func(s authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
			switch a {
			case authorizer.ViewFramework:
				own := authorizer.Compare(authorizer.Eq, authorizer.Field("principal"), authorizer.Const(authorizer.StringValue(s.Principal)))
				return &authorizer.FilterAnswer{Predicate: own, Revision: "r1"}
			case authorizer.ViewRole:
				return &authorizer.FilterAnswer{Predicate: authorizer.Never(), Revision: "r1"}
			}
			return nil
		},
	}
}

// For the framework of somebody else, a stranger gets the same responses as for a framework that doesn't exist.
func TestStrangersDoNotLearnOfFrameworks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{authn: basic(t), auth: ownOnly()})
	s := c.subscribe(t, `{"user": "app", "name": "secret/name", "failover_timeout": 60}`, as("alice", "a")...)
	bob := as("bob", "b")
	ask := func(path, body string, header ...string) string {
		resp, text := c.do(t, "POST", path, body, append(header, bob...)...)
		return fmt.Sprint(resp.StatusCode, " ", text)
	}
	for name, call := range map[string]func(id string) string{
		"TEARDOWN": func(id string) string {
			return ask("/api/v1", `{"type": "TEARDOWN", "teardown": {"framework_id": {"value": "`+id+`"}}}`, "Content-Type", "application/json")
		},
		"/teardown": func(id string) string { return ask("/teardown", "frameworkId="+id) },
		"REVIVE": func(id string) string {
			return ask(schedulerPath, `{"type": "REVIVE", "framework_id": {"value": "`+id+`"}}`, "Content-Type", "application/json", "Mesos-Stream-Id", s.stream)
		},
		"/frameworks": func(id string) string { return ask("/frameworks?framework_id="+id, "") },
		"/tasks":      func(id string) string { return ask("/tasks?framework_id="+id, "") },
	} {
		if known, unknown := call(s.framework), call("nope"); known != unknown {
			t.Errorf("%s: got %s for the framework, but %s for an unknown ID", name, known, unknown)
		}
	}
	for path, body := range map[string]string{"/metrics/snapshot": "", "/metrics": "", "/api/v1": `{"type": "GET_METRICS", "get_metrics": {}}`} {
		metrics := func(who []string) string {
			_, text := c.do(t, "POST", path, body, append(who, "Content-Type", "application/json")...)
			return text
		}
		if text := metrics(bob); strings.Contains(text, s.framework) || strings.Contains(text, "secret") || !strings.Contains(text, "frameworks_active") {
			t.Errorf("%s shows the framework of somebody else: %s", path, text)
		}
		if path != "/metrics" && !strings.Contains(metrics(as("alice", "a")), s.framework) {
			t.Errorf("%s doesn't show the caller's own framework", path)
		}
	}
}

// Principals see the resources of their own frameworks, even if they may not see the roles. The older endpoints and the
// v1 API agree on this.
func TestOwnFrameworksShowWhatTheyUse(t *testing.T) {
	t.Parallel()
	p := ownOnly()
	own := p.filter
	p.filter = func(s authorizer.Subject, a authorizer.Action) *authorizer.FilterAnswer {
		if a == authorizer.ViewFramework && s.Principal == "bob" {
			return nil // sees all frameworks, and no role
		}
		return own(s, a)
	}
	c := newCluster(t, options{authn: basic(t), auth: p})
	c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "app", "name": "x"}`, as("alice", "a")...)
	s.launch(s.wait("OFFERS"), "t", "run")
	s.update("t", "TASK_RUNNING")
	s.wait("OFFERS")
	for _, who := range []string{"alice", "bob"} {
		_, old := c.do(t, "GET", "/frameworks", "", as(who, who[:1])...)
		var got struct {
			Frameworks []struct {
				Used   map[string]any `json:"used_resources"`
				All    map[string]any `json:"resources"`
				Offers []any
			}
		}
		if err := json.Unmarshal([]byte(old), &got); err != nil || len(got.Frameworks) != 1 {
			t.Fatalf("%v: %s", err, old)
		}
		f := got.Frameworks[0]
		if mine := who == "alice"; (f.Used["cpus"] != 0.0) != mine || (f.All["cpus"] != 0.0) != mine || (len(f.Offers) != 0) != mine {
			t.Errorf("/frameworks as %s: got %+v", who, f)
		}
		_, v1 := c.post(t, "/api/v1", `{"type": "GET_FRAMEWORKS"}`, as(who, who[:1])...)
		if mine := who == "alice"; strings.Contains(v1, `"allocated_resources":[{`) != mine || strings.Contains(v1, `"offers":[{`) != mine {
			t.Errorf("GET_FRAMEWORKS as %s: got %s", who, v1)
		}
	}
}

// Policies are asked about the user that a task will run as, no matter whether the task, its framework or the agent
// sets it.
func TestPolicySeesTheUserThatATaskRunsAs(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ framework, command, agent, want string }{
		{"", "", "", "root"}, {"app", "", "", "app"}, {"", "web", "", "web"}, {"app", "root", "", "root"}, {"app", "web", "root", "root"},
	} {
		var mu sync.Mutex
		asked := map[authorizer.Action]any{}
		c := newCluster(t, options{taskUser: tt.agent, auth: &policy{deny: func(_ authorizer.Subject, a authorizer.Action, o map[string]any) string {
			mu.Lock()
			defer mu.Unlock()
			asked[a] = o["user"]
			return ""
		}}})
		c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
		s := c.subscribe(t, `{"user": "`+tt.framework+`", "name": "x"}`)
		offer := dig(s.wait("OFFERS"), "offers", "offers").([]any)[0]
		s.accept(`{"type": "ACCEPT", "accept": {"offer_ids": [{"value": "` + dig(offer, "id", "value").(string) + `"}], "operations": [{"type": "LAUNCH",
			"launch": {"task_infos": [{"name": "t", "task_id": {"value": "t"}, "agent_id": {"value": "a"}, "command": {"value": "run", "user": "` + tt.command + `"}}]}}]}}`)
		mu.Lock()
		registered := tt.framework
		if registered == "" {
			registered = "root"
		}
		if asked[authorizer.RunTask] != tt.want || asked[authorizer.RegisterFramework] != registered {
			t.Errorf("%+v: the authorizer was asked about %v", tt, asked)
		}
		mu.Unlock()
	}
}

// The audit record of a call is short, even if the call has many tasks.
func TestAuditLinesAreShort(t *testing.T) {
	t.Parallel()
	out := &syncBuffer{}
	c := newCluster(t, options{
		auth:   &policy{deny: func(authorizer.Subject, authorizer.Action, map[string]any) string { return "" }},
		change: func(m *api.MasterConfig) { m.Log = slog.New(slog.NewTextHandler(out, nil)) },
	})
	s := c.subscribe(t, `{"user": "app", "name": "x"}`)
	var tasks []string
	for i := range 2000 {
		tasks = append(tasks, fmt.Sprintf(`{"name": "t", "task_id": {"value": "task-%d"}, "agent_id": {"value": "a"}}`, i))
	}
	s.accept(`{"type": "ACCEPT", "accept": {"offer_ids": [{"value": "o"}], "operations": [{"type": "LAUNCH", "launch": {"task_infos": [` +
		strings.Join(tasks, ",") + `]}}]}}`)
	line := ""
	for l := range strings.Lines(out.String()) {
		if strings.Contains(l, "action=ACCEPT") {
			line = l
		}
	}
	if len(line) > 500 || !strings.Contains(line, "task-0, task-1, task-2, task-3, task-4 and 1995 more") {
		t.Errorf("the line has %d bytes: %.500s", len(line), line)
	}
}
