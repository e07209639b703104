package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	agentv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// machine is a real agent's state machine behind the real API. The test steps it.
type machine struct {
	t      *testing.T
	agent  *agent.Agent
	state  atomic.Pointer[agent.State]
	server *httptest.Server
	steps  int
	specs  map[string]containerizer.Spec
	// unmeasured are the containers whose usage isn't known. usageErr is the reason.
	unmeasured []string
	usageErr   error
	log        bytes.Buffer
	launched   *adhoc.Table
	// labels are those of the frameworks that run starts.
	labels *mesos.Labels
}

// State implements agentapi.Agent.
func (m *machine) State() *agent.State { return m.state.Load() }

// Status implements agentapi.Agent. All containers are waiting for the same.
func (m *machine) Status(_ context.Context, ids []string) (map[string]containerizer.Status, error) {
	all := map[string]containerizer.Status{}
	for _, id := range ids {
		all[id] = containerizer.Status{Message: "isolator cgroups"}
	}
	return all, nil
}

// PruneImages implements agentapi.Agent.
// Calls about containers need real ones, so test/e2e has their tests.
func (m *machine) Launched() *adhoc.Table           { return m.launched }
func (m *machine) Attacher() containerizer.Attacher { return nil }
func (m *machine) Authenticates() (yes, known bool) { return false, true }
func (m *machine) AllowsRoot() (yes, known bool)    { return true, true }

func (m *machine) PruneImages([]string) (bool, error) { return true, nil }

// Usage implements agentapi.Agent. It returns the same usage for all containers that aren't in unmeasured.
func (m *machine) Usage(_ context.Context, ids []string) (map[string]isolator.Usage, error) {
	all := map[string]isolator.Usage{}
	for _, id := range ids {
		if slices.Contains(m.unmeasured, id) {
			continue
		}
		all[id] = isolator.Usage{
			Timestamp: time.Unix(1, 0), CPUsUserTimeSecs: proto.Float64(0.5), CPUsSystemTimeSecs: proto.Float64(0.25),
			CPUsSoftLimit: proto.Float64(0.0996), MemLimitBytes: proto.Uint64(32 << 20), MemSoftLimitBytes: proto.Uint64(31 << 20),
			MemRSSBytes: proto.Uint64(1 << 20),
		}
	}
	return all, m.usageErr
}

func newMachine(t *testing.T, policies authorizer.Authorizer) *machine {
	t.Helper()
	total, err := resource.Parse("cpus:4;mem:4096;disk:1000;ports:[31000-31009]", resource.DefaultRole)
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{t: t, specs: map[string]containerizer.Spec{}, launched: new(adhoc.Table)}
	m.agent = agent.New(agent.Config{
		Info: &mesos.AgentInfo{
			Hostname: proto.String("localhost"), Port: proto.Int32(5051),
			Resources: wire.ToMesos(total, wire.Format{RefinedReservations: true}),
		},
		Resources: total, Capabilities: []mesos.AgentInfo_Capability_Type{mesos.AgentInfo_Capability_MULTI_ROLE},
		Version: "test", Instance: "i", Address: "127.0.0.1:5051", WorkDir: t.TempDir(), Random: rand.New(rand.NewPCG(1, 2)),
	}, agent.Recovered{}, m.clock())
	m.step(agent.Started{})
	master, err := proto.Marshal(&mesos.MasterInfo{
		Id: proto.String("m"), Ip: proto.Uint32(1), Port: proto.Uint32(5050), Hostname: proto.String("master-host"),
	})
	if err != nil {
		t.Fatal(err)
	}
	m.step(agent.MasterConnected{Conn: "c", Epoch: 1, Address: "127.0.0.1:5052", Welcome: &linkv1.Welcome{MasterInfo: master}})
	m.receive(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{
		AgentId: "m-S0", PingIntervalNanoseconds: int64(time.Minute), MaxMissedPings: 5,
	}}})
	handler := api.NewAgent(api.AgentConfig{
		Common: api.Common{
			Control: auth.NewControl(policies), Started: time.Now(), Flags: map[string]string{"port": "5051"},
			Log: slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), &m.log), &slog.HandlerOptions{Level: slog.LevelWarn})),
		},
		Agent: m,
	})
	m.server = httptest.NewServer(handler)
	t.Cleanup(m.server.Close)
	return m
}

func (m *machine) clock() loop.Time {
	return loop.Time{Wall: time.Now(), Mono: time.Duration(m.steps) * time.Millisecond}
}

// step passes events to the state machine and confirms its writes to disk.
func (m *machine) step(events ...agent.Event) {
	for len(events) > 0 {
		event := events[0]
		events = events[1:]
		m.steps++
		effects := m.agent.Step(m.clock(), event)
		m.state.Store(m.agent.State())
		for _, effect := range effects {
			switch e := effect.(type) {
			case agent.Sync:
				events = append(events, agent.Synced{ID: e.ID})
			case agent.Launch:
				m.specs[e.Spec.Task] = e.Spec
			}
		}
	}
}

func (m *machine) receive(msg *linkv1.ToAgent) {
	msg.Epoch = 1
	m.step(agent.MasterMessage{Conn: "c", Msg: msg})
}

// run launches a task and creates its sandbox, as a containerizer would.
func (m *machine) run(framework, task string) containerizer.Spec {
	m.t.Helper()
	info, err := proto.Marshal(&mesos.FrameworkInfo{
		User: proto.String("root"), Name: proto.String("x"), Id: &mesos.FrameworkID{Value: &framework},
		Principal: proto.String("p-" + framework), FailoverTimeout: proto.Float64(0), Checkpoint: proto.Bool(true), Hostname: proto.String("h"),
		WebuiUrl: proto.String("http://x/"), Roles: []string{"eng"}, Labels: m.labels,
		Capabilities: []*mesos.FrameworkInfo_Capability{{Type: mesos.FrameworkInfo_Capability_MULTI_ROLE.Enum()}},
	})
	if err != nil {
		m.t.Fatal(err)
	}
	resources, err := resource.Parse("cpus:0.1;mem:32", resource.DefaultRole)
	if err != nil {
		m.t.Fatal(err)
	}
	work, err := proto.Marshal(&mesos.TaskInfo{
		Name: &task, TaskId: &mesos.TaskID{Value: &task}, AgentId: &mesos.AgentID{Value: proto.String("m-S0")},
		Command:   &mesos.CommandInfo{Value: proto.String("sleep 1000")},
		Resources: wire.ToMesos(resources.Allocate("*"), wire.Format{RefinedReservations: true, AllocationInfo: true}),
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.receive(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: &linkv1.RunTask{FrameworkInfo: info, TaskInfo: work}}})
	spec, ok := m.specs[task]
	if !ok {
		m.t.Fatalf("task %s was not launched", task)
	}
	if err := os.MkdirAll(spec.Sandbox, 0o755); err != nil {
		m.t.Fatal(err)
	}
	m.step(agent.ContainerEvent{Event: containerizer.Started{ID: spec.ID, Pid: 4711}})
	return spec
}

func (m *machine) get(t *testing.T, path string, header ...string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, m.server.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	return respond(t, r, header...)
}

func (m *machine) post(t *testing.T, body string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.server.URL+"/slave(1)/api/v1", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	return respond(t, r, "Content-Type", "application/json")
}

func respond(t *testing.T, r *http.Request, header ...string) (*http.Response, string) {
	t.Helper()
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(data)
}

func TestAgentDocuments(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	spec := m.run("F1", "t1")
	all := shapes(t)
	for path, name := range map[string]string{
		"/state": "agent_state", "/slave(1)/state": "agent_state", "/containers": "agent_containers", "/version": "version",
		"/metrics/snapshot": "metrics_agent",
	} {
		resp, body := m.get(t, path)
		var got any
		if err := json.Unmarshal([]byte(body), &got); err != nil || resp.StatusCode != 200 {
			t.Fatalf("%s: got %s, %v: %s", path, resp.Status, err, body)
		}
		want := all[name]
		if name == "metrics_agent" {
			delete(want.(map[string]any), "containerizer/fetcher/task_fetches_failed") // the fetcher adds these
			delete(want.(map[string]any), "containerizer/fetcher/task_fetches_succeeded")
		}
		compare(t, want, got, path)
	}
	want := `{"pending":[{"operation":"launch","component":"isolator cgroups","args":{"containerId":"` + spec.ID + `"}}]}`
	if _, body := m.get(t, "/containerizer/debug"); body != want {
		t.Errorf("/containerizer/debug: got %s, want %s", body, want)
	}
	_, body := m.get(t, "/state")
	var state struct {
		ID, Pid    string
		Frameworks []struct {
			Executors []struct {
				ID, Container, Directory string
				Tasks                    []struct{ ID, State string }
			}
		}
	}
	if err := json.Unmarshal([]byte(body), &state); err != nil {
		t.Fatal(err)
	}
	if state.ID != "m-S0" || state.Pid != "slave(1)@127.0.0.1:5051" || len(state.Frameworks) != 1 {
		t.Fatalf("got state %+v", state)
	}
	x := state.Frameworks[0].Executors[0]
	if x.ID != "t1" || x.Container != spec.ID || x.Directory != spec.Sandbox || len(x.Tasks) != 1 || x.Tasks[0].State != "TASK_RUNNING" {
		t.Errorf("got executor %+v", x)
	}
	_, body = m.get(t, "/monitor/statistics")
	if !strings.HasPrefix(body, `[{"executor_id":"t1",`) || !strings.Contains(body, `"mem_rss_bytes":1048576`) {
		t.Errorf("/monitor/statistics: got %s", body)
	}
	for path, status := range map[string]int{"/": 404, "/nope": 404, "/state.json": 404, "/health": 200, "/slave(1)/health": 200, "/slave(2)/health": 404} {
		if resp, _ := m.get(t, path); resp.StatusCode != status {
			t.Errorf("%s: got %s, want %d", path, resp.Status, status)
		}
	}
}

// If the usage of some containers isn't known, the statistics of the others are still there, and the log says what went
// wrong.
func TestIncompleteContainerUsage(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	known, unknown := m.run("F1", "t1"), m.run("F1", "t2")
	m.unmeasured, m.usageErr = []string{unknown.ID}, errors.New(`isolator "x": broken`)
	type listed struct {
		ID         string          `json:"container_id"`
		Executor   string          `json:"executor_id"`
		Statistics json.RawMessage `json:"statistics"`
		Status     json.RawMessage `json:"status"`
	}
	var all []listed
	resp, text := m.get(t, "/containers")
	if err := json.Unmarshal([]byte(text), &all); err != nil || resp.StatusCode != 200 || len(all) != 2 {
		t.Fatalf("/containers: got %s, %v: %s", resp.Status, err, text)
	}
	for _, c := range all {
		if (c.Statistics != nil) != (c.ID == known.ID) || c.Status == nil {
			t.Errorf("/containers: want a status for each container, and statistics only for %s; got %s", known.ID, text)
		}
	}
	if log := m.log.String(); !strings.Contains(log, `isolator \"x\": broken`) {
		t.Errorf("the log lacks the cause: %q", log)
	}
	all = nil
	if resp, text := m.get(t, "/monitor/statistics"); json.Unmarshal([]byte(text), &all) != nil || len(all) != 1 || all[0].Executor != "t1" {
		t.Errorf("/monitor/statistics: got %s %s, want only t1", resp.Status, text)
	}
	if resp, text := m.post(t, `{"type": "GET_CONTAINERS"}`); resp.StatusCode != 200 ||
		strings.Count(text, `"container_status"`) != 2 || strings.Count(text, `"resource_statistics"`) != 1 {
		t.Errorf("GET_CONTAINERS: got %s %s, want 2 containers, 1 of them with statistics", resp.Status, text)
	}
}

func TestAgentOperatorCalls(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	spec := m.run("F1", "t1")
	if err := os.WriteFile(filepath.Join(spec.Sandbox, "stdout"), []byte("hello"), 0o644); err != nil {
		t.Fatal(err)
	}
	all := shapes(t)
	dir := "/frameworks/F1/executors/t1/runs/latest"
	for call, number := range agentv1.Call_Type_value {
		body := `{"type": "` + call + `"`
		switch agentv1.Call_Type(number) {
		case agentv1.Call_GET_METRICS:
			body += `, "get_metrics": {}`
		case agentv1.Call_SET_LOGGING_LEVEL:
			continue // it needs a real log: see test/e2e
		case agentv1.Call_LIST_FILES:
			body += `, "list_files": {"path": "` + dir + `"}`
		case agentv1.Call_READ_FILE:
			body += `, "read_file": {"path": "` + dir + `/stdout", "offset": 1, "length": 3}`
		}
		if strings.Contains(call+"_", "_CONTAINER_") || strings.Contains(call, "_PROVIDER_") {
			continue // it needs real containers or providers: see test/e2e
		}
		resp, text := m.post(t, body+"}")
		if resp.StatusCode == 501 && text == "This release does not implement "+call {
			continue
		}
		if call == "PRUNE_IMAGES" && resp.StatusCode == 200 && text == "" {
			continue
		}
		var got map[string]any
		if err := json.Unmarshal([]byte(text), &got); err != nil || resp.StatusCode != 200 || got["type"] != call {
			t.Errorf("%s: got %s, %v: %s", call, resp.Status, err, text)
		}
		if want, ok := all["agent_"+call]; ok {
			compare(t, want, got, call)
		}
		if call == "READ_FILE" && text != `{"type":"READ_FILE","read_file":{"size":5,"data":"ZWxs"}}` {
			t.Errorf("READ_FILE: got %s", text)
		}
	}
	if resp, text := m.post(t, `{}`); resp.StatusCode != 400 || text != "Failed to validate agent::Call: Expecting 'type' to be present" {
		t.Errorf("call without a type: got %d %q, want 400", resp.StatusCode, text)
	}
	if resp, _ := m.post(t, `{"type": "READ_FILE", "read_file": {"path": "/nope", "offset": 0}}`); resp.StatusCode != 404 {
		t.Errorf("READ_FILE of a missing file: got %s, want 404", resp.Status)
	}
}
