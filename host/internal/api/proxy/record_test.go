package proxy

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// unasked is an authorizer that is configured, but never called.
type unasked struct{ authorizer.Authorizer }

// recordsOf returns the audit records for a POST from alice. The agent function plays the agent's part, and resp is the agent's response.
func recordsOf(t *testing.T, policies authorizer.Authorizer, agent func(*Proxy, *pendingRecord), resp *http.Response) []audit.Record {
	t.Helper()
	a := audit.Open(t.TempDir(), audit.MinSize, audit.Daemon{Kind: audit.Master}, slog.New(slog.DiscardHandler))
	defer a.Close()
	p := New(Config{Control: auth.NewControl(policies), Audit: a})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1", nil)
	pending := p.expectRecord(auth.Principal{Name: "alice"}, "S0", r)
	agent(p, pending)
	p.settle(pending, resp)
	result, err := a.Search(t.Context(), audit.Query{Limit: 10})
	if err != nil {
		t.Fatal(err)
	}
	for _, got := range result.Records {
		if got.Principal != "alice" || got.Address != r.RemoteAddr || got.Daemon != (audit.Daemon{Kind: audit.Agent, Name: "S0"}) {
			t.Errorf("the record is %+v", got)
		}
	}
	return result.Records
}

func TestAgentGetsOneRecordInTheCallersName(t *testing.T) {
	t.Parallel()
	forged := []byte(`{"action":"FORGED","principal":"bob","address":"10.6.6.6:1","daemon":"master"}`)
	got := recordsOf(t, nil, func(p *Proxy, pending *pendingRecord) {
		for i, name := range []string{"guessed", pending.name, pending.name} {
			if _, err := p.Answer(t.Context(), name, forged, func() {}); (err == nil) != (i == 1) {
				t.Errorf("report %d: %v", i, err)
			}
		}
	}, &http.Response{StatusCode: http.StatusForbidden})
	if len(got) != 1 || got[0].Action != "FORGED" {
		t.Errorf("the records are %+v", got)
	}
}

func TestRecordsOfAgentsThatDontReport(t *testing.T) {
	t.Parallel()
	const exec = "LAUNCH_NESTED_CONTAINER_SESSION executor=web.1 id=c user=root "
	ok, forbidden := &http.Response{StatusCode: http.StatusOK}, &http.Response{StatusCode: http.StatusForbidden}
	for name, c := range map[string]struct {
		policies authorizer.Authorizer
		asks     authorizer.Action
		allowed  bool
		resp     *http.Response
		want     string
	}{
		"an exec":             {unasked{}, authorizer.LaunchNestedContainerSession, true, ok, exec + "allowed"},
		"a denied exec":       {unasked{}, authorizer.LaunchNestedContainerSession, false, forbidden, exec + "denied"},
		"the client hangs up": {unasked{}, authorizer.LaunchNestedContainerSession, true, nil, exec + "allowed"},
		"a filtered list":     {unasked{}, authorizer.ViewContainer, false, ok, ""},
		"a refused read":      {unasked{}, authorizer.AccessSandbox, false, forbidden, "REQUEST POST /api/v1 denied"},
		"a read":              {nil, authorizer.ViewContainer, true, ok, ""},
	} {
		got := ""
		for _, r := range recordsOf(t, c.policies, func(_ *Proxy, pending *pendingRecord) {
			object := map[string]any{"id": "c", "user": "root", "executor": map[string]any{"id": "web.1"}}
			pending.note(auth.Question{Action: c.asks, Object: object}, auth.Opinion{Allowed: c.allowed})
		}, c.resp) {
			got += r.Action + " " + r.Object + " " + r.Decision
		}
		if got != c.want {
			t.Errorf("%s: the record is %q, not %q", name, got, c.want)
		}
	}
}
