package api_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestMarkAgentGoneByOperator(t *testing.T) {
	t.Parallel()
	out := &syncBuffer{}
	c := newCluster(t, options{
		authn: basic(t), auth: &policy{deny: func(s authorizer.Subject, a authorizer.Action, agent map[string]any) string {
			if a == authorizer.MarkAgentGone && (s.Principal != "alice" || agent["hostname"] != "localhost" || fmt.Sprint(agent["attributes"]) != "map[rack:r1]") {
				return "only alice may"
			}
			return ""
		}},
		change: func(m *api.MasterConfig) { m.Log = slog.New(slog.NewTextHandler(out, nil)) },
	})
	a := c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	body := `{"type": "MARK_AGENT_GONE", "mark_agent_gone": {"agent_id": {"value": "` + a.id + `"}}}`
	if resp, text := c.post(t, "/api/v1", `{"type": "MARK_AGENT_GONE"}`, as("alice", "a")...); resp.StatusCode != 400 ||
		text != "Failed to validate master::Call: Expecting 'mark_agent_gone' to be present" {
		t.Errorf("without an agent: got %d %q", resp.StatusCode, text)
	}
	if resp, text := c.post(t, "/api/v1", body, as("bob", "b")...); resp.StatusCode != 403 || c.loop.State().Agent(a.id) == nil {
		t.Errorf("as bob: got %d %q, want 403", resp.StatusCode, text)
	}
	if resp, text := c.post(t, "/api/v1", body, as("alice", "a")...); resp.StatusCode != 200 || text != "" {
		t.Errorf("as alice: got %d %q, want 200", resp.StatusCode, text)
	}
	if _, gone := c.loop.State().Gone(a.id); !gone {
		t.Error("the agent isn't gone")
	}
	for _, want := range []string{"principal=bob", "decision=denied", "principal=alice", "decision=allowed"} {
		if !strings.Contains(out.String(), want) || !strings.Contains(out.String(), `action=MARK_AGENT_GONE object="agent `+a.id+`"`) {
			t.Errorf("the log lacks %s:\n%s", want, out)
		}
	}
}
