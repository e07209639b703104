package api_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/masterapi"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// gatedMaster returns the API of a master on which alice has tasks.
func gatedMaster(t *testing.T, tasks int, policies authorizer.Authorizer) (http.Handler, *admit.Gate, *masterapi.Feed) {
	t.Helper()
	state, gate, changes := withTasks(t, tasks, 0), admit.New(admit.Defaults()), &masterapi.Feed{}
	changes.Publish(state, nil)
	return api.NewMaster(api.MasterConfig{
		Common: api.Common{Gate: gate, Authenticator: basic(t), Control: auth.NewControl(policies), Log: testLog(t)},
		Master: frozen{state}, Feed: changes, Replies: change.NewReplies(), Leadership: &leadership{now: endpoint.Leader{Self: true, Ready: true}},
	}), gate, changes
}

// churning is a client so slow that all its tasks are replaced each time it reads a piece of the response.
type churning struct {
	*httptest.ResponseRecorder
	churn func(piece int)
}

func (c churning) Write(p []byte) (int, error) {
	c.churn(len(p))
	return c.ResponseRecorder.Write(p)
}

func TestStateArrivesWholeWhileOwnTasksChurn(t *testing.T) {
	t.Parallel()
	const tasks = 2000
	handler, gate, changes := gatedMaster(t, tasks, nil)
	replaced := []master.Change{master.TaskChange{Old: &master.Task{Encoded: make([]byte, 32<<20)}, Framework: &master.Framework{Principal: "alice"}}}
	for path, count := range map[string]func([]byte) (int, error){
		"/state": func(body []byte) (int, error) {
			var state struct{ Frameworks [1]struct{ Tasks []struct{} } }
			err := json.Unmarshal(body, &state)
			return len(state.Frameworks[0].Tasks), err
		},
		"/api/v1": func(body []byte) (int, error) {
			var response operator.Response
			err := proto.Unmarshal(body, &response)
			return len(response.GetGetState().GetGetTasks().GetTasks()), err
		},
	} {
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(`{"type":"GET_STATE"}`))
		r.Header = http.Header{"Content-Type": {endpoint.TypeJSON}, "Accept": {endpoint.TypeProtobuf}}
		r.SetBasicAuth("alice", "a")
		pieces, w := 0, httptest.NewRecorder()
		handler.ServeHTTP(churning{w, func(piece int) {
			changes.Publish(changes.State(), replaced)
			if pieces++; piece > 4<<10 && gate.Stats().Taken[admit.Reads] > 0 {
				t.Errorf("%s has a seat while its client reads", path)
			}
		}}, r)
		if got, err := count(w.Body.Bytes()); got != tasks || err != nil || pieces < 8 {
			t.Errorf("%s: got %d tasks in %d pieces, and %v", path, got, pieces, err)
		}
	}
	if held := gate.Stats().Bytes; held != 0 {
		t.Errorf("%d bytes are still booked", held)
	}
}

func TestMetricsShowTheGate(t *testing.T) {
	t.Parallel()
	handler, gate, _ := gatedMaster(t, 1, &policy{filter: func(s authorizer.Subject, _ authorizer.Action) *authorizer.FilterAnswer {
		if s.Principal != "bob" {
			return nil
		}
		alices := authorizer.Compare(authorizer.Eq, authorizer.Field("principal"), authorizer.Const(authorizer.StringValue("alice")))
		return &authorizer.FilterAnswer{Predicate: alices, Revision: "r1"}
	}})
	for _, name := range []string{"alice", "bob", "hidden"} {
		if _, err := gate.Admit(t.Context(), admit.Changes, name, 1<<40); err == nil {
			t.Fatal("a terabyte was admitted")
		}
	}
	for reader, names := range map[string][]string{"alice": {"alice", "bob", "hidden"}, "bob": {"alice", "bob", admit.Others}} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.SetBasicAuth(reader, reader[:1])
		handler.ServeHTTP(w, r)
		body, _ := io.ReadAll(w.Body)
		want := []string{`mezzo_admission_seats{class="changes"} 128`, `mezzo_admission_seats_used{class="reads"} 1`}
		for _, name := range names {
			want = append(want, `mezzo_admission_refused_total{class="changes",principal="`+name+`",reason="too_large"} 1`)
		}
		for _, line := range want {
			if !strings.Contains(string(body), line+"\n") {
				t.Errorf("%s doesn't see %s", reader, line)
			}
		}
		if reader == "bob" && strings.Contains(string(body), "hidden") {
			t.Error("bob learns the name of a hidden principal")
		}
	}
}
