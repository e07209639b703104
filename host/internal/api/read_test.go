package api_test

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// shapes returns the documents of a busy Mesos cluster, reduced to their keys and the types of their values.
func shapes(t *testing.T) map[string]any {
	t.Helper()
	data, err := os.ReadFile("testdata/shapes.json")
	if err != nil {
		t.Fatal(err)
	}
	var all map[string]any
	if err := json.Unmarshal(data, &all); err != nil {
		t.Fatal(err)
	}
	return all
}

// absent lists keys of Mesos's documents that ours don't always have. The master knows no
// executors of command tasks, offered resources are both scalars and ranges, and an offer need not have ports.
var absent = []string{".executor_ids", ".scalar", ".ranges", ".offers[].resources.ports"}

// compare reports the keys that a document lacks and the values that have the wrong type.
func compare(t *testing.T, want, got any, where string) {
	t.Helper()
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		if !ok {
			t.Errorf("%s: %T, want an object", where, got)
			return
		}
		for key, value := range want {
			path := where + "." + key
			if slices.ContainsFunc(absent, func(end string) bool { return strings.HasSuffix(path, end) }) {
				continue
			}
			if _, ok := object[key]; !ok {
				t.Errorf("%s is missing", path)
				continue
			}
			compare(t, value, object[key], path)
		}
	case []any:
		list, ok := got.([]any)
		if !ok {
			t.Errorf("%s: %T, want a list", where, got)
			return
		}
		for _, one := range list {
			if len(want) > 0 {
				compare(t, want[0], one, where+"[]")
			}
		}
	case string:
		if kind(got) != want {
			t.Errorf("%s: %s, want %s", where, kind(got), want)
		}
	}
}

func kind(v any) string {
	switch v.(type) {
	case string:
		return "string"
	case bool:
		return "bool"
	case float64:
		return "number"
	case []any:
		return "list"
	}
	return "object"
}

// populate gives a cluster something to show: a framework with a running task and a finished one, and a completed
// framework.
func populate(t *testing.T, c *cluster) (running *subscriber) {
	t.Helper()
	c.addAgent(t, "cpus:4;mem:4096;disk:1000;ports:[31000-31009]", "127.0.0.1:5051")
	old := c.subscribe(t, `{"user": "root", "name": "old"}`)
	old.launch(old.wait("OFFERS"), "old-1", "finish")
	old.update("old-1", "TASK_FINISHED")
	old.accept(`{"type": "TEARDOWN"}`)
	s := c.subscribe(t, `{"user": "root", "name": "young", "principal": "p", "hostname": "h", "webui_url": "http://x/",
		"failover_timeout": 60, "labels": {"labels": [{"key": "l", "value": "v"}]}, "roles": ["eng/dev"],
		"capabilities": [{"type": "MULTI_ROLE"}, {"type": "RESERVATION_REFINEMENT"}]}`)
	s.launch(s.wait("OFFERS"), "run-1", "run")
	s.update("run-1", "TASK_RUNNING")
	s.launch(s.wait("OFFERS"), "done-1", "finish")
	s.update("done-1", "TASK_FINISHED")
	s.wait("OFFERS")
	eventually(t, func() bool {
		n := 0
		for range c.loop.State().CompletedTasks("") {
			n++
		}
		return n == 2
	})
	return s
}

func TestLegacyDocuments(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	s := populate(t, c)
	all := shapes(t)
	for path, name := range map[string]string{
		"/state": "master_state", "/master/state": "master_state", "/state-summary": "master_state_summary",
		"/frameworks": "master_frameworks", "/master/frameworks/": "master_frameworks", "/slaves": "master_slaves",
		"/slaves/S0": "master_slaves", "/tasks": "master_tasks", "/roles": "master_roles", "/version": "version",
	} {
		for _, method := range []string{"GET", "POST", "OPTIONS"} {
			resp, body := c.do(t, method, path, "")
			var got any
			if err := json.Unmarshal([]byte(body), &got); err != nil || resp.StatusCode != 200 {
				t.Fatalf("%s %s: got %s, %v: %s", method, path, resp.Status, err, body)
			}
			if resp.Header.Get("Content-Type") != "application/json" {
				t.Errorf("%s: got Content-Type %q", path, resp.Header.Get("Content-Type"))
			}
			compare(t, all[name], got, path)
		}
	}

	_, body := c.do(t, "GET", "/state", "")
	var state struct {
		Frameworks []struct {
			ID    string
			Pid   *string
			Tasks []struct {
				ID, State, Role string
				ExecutorID      string             `json:"executor_id"`
				Resources       map[string]float64 `json:"resources"`
				Statuses        []map[string]any
			}
			Completed []any `json:"completed_tasks"`
		}
		Completed []struct {
			Name  string
			Tasks []any `json:"completed_tasks"`
		} `json:"completed_frameworks"`
		Slaves []struct {
			Pid       string
			Resources map[string]any
			Used      map[string]any `json:"used_resources"`
		}
		Activated float64 `json:"activated_slaves"`
	}
	if err := json.Unmarshal([]byte(body), &state); err != nil {
		t.Fatal(err)
	}
	if len(state.Frameworks) != 1 || state.Frameworks[0].ID != s.framework || state.Frameworks[0].Pid != nil {
		t.Fatalf("got frameworks %+v", state.Frameworks)
	}
	f := state.Frameworks[0]
	if len(f.Tasks) != 1 || f.Tasks[0].ID != "run-1" || f.Tasks[0].State != "TASK_RUNNING" || f.Tasks[0].Role != "eng/dev" ||
		f.Tasks[0].Resources["cpus"] != 0.1 || f.Tasks[0].Resources["mem"] != 32 {
		t.Errorf("got tasks %+v", f.Tasks)
	}
	if ip := dig(f.Tasks[0].Statuses[0], "container_status", "network_infos"); ip == nil {
		t.Errorf("no network_infos in %v", f.Tasks[0].Statuses)
	}
	if dig(f.Tasks[0].Statuses[0], "container_status", "executor_pid") != nil {
		t.Error("container_status has an executor_pid")
	}
	if len(f.Completed) != 1 || len(state.Completed) != 1 || len(state.Completed[0].Tasks) != 1 {
		t.Errorf("got completed tasks %v and frameworks %+v, want 1 each", f.Completed, state.Completed)
	}
	if a := state.Slaves[0]; a.Pid != "slave(1)@127.0.0.1:5051" || a.Resources["ports"] != "[31000-31009]" || a.Used["cpus"] != 0.1 || a.Used["gpus"] != 0.0 {
		t.Errorf("got agent %+v", a)
	}
	if !strings.Contains(body, `"activated_slaves":1.0`) {
		t.Error("activated_slaves isn't 1.0")
	}
}

func TestTasksParameters(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	s := populate(t, c)
	for query, want := range map[string][]string{
		"": {"done-1", "run-1", "old-1"}, "?order=asc": {"old-1", "run-1", "done-1"}, "?limit=1": {"done-1"},
		"?limit=1&offset=1": {"run-1"}, "/?task_id=run-1&framework_id=" + s.framework: {"run-1"}, "?task_id=nope": nil,
		"?framework_id=" + s.framework + "&order=asc": {"run-1", "done-1"}, "?offset=99": nil, "?limit=x": {"done-1", "run-1", "old-1"},
	} {
		_, body := c.do(t, "POST", "/tasks"+query, "")
		var got struct{ Tasks []struct{ ID string } }
		if err := json.Unmarshal([]byte(body), &got); err != nil {
			t.Fatal(err)
		}
		var ids []string
		for _, task := range got.Tasks {
			ids = append(ids, task.ID)
		}
		if !slices.Equal(ids, want) {
			t.Errorf("%s: got %v, want %v", query, ids, want)
		}
	}
	for path, want := range map[string]string{
		"/frameworks?framework_id=nope": `{"frameworks":[],"completed_frameworks":[],"unregistered_frameworks":[]}`,
		"/slaves?slave_id=nope":         `{"slaves":[],"recovered_slaves":[]}`,
	} {
		if _, body := c.do(t, "GET", path, ""); body != want {
			t.Errorf("%s: got %s, want %s", path, body, want)
		}
	}
}

// Old clients send the parameters of older endpoints in the body of a POST.
func TestParametersInForms(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	s := populate(t, c)
	form := []string{"Content-Type", "application/x-www-form-urlencoded"}
	for _, tt := range []struct {
		path, body string
		header     []string
		same       string // the GET with the same response
	}{
		{"/tasks", "task_id=run-1", form, "/tasks?task_id=run-1"},
		{"/tasks", "task_id=run-1", nil, "/tasks?task_id=run-1"},
		{"/tasks", "task_id=run-1", []string{"Content-Type", "text/plain"}, "/tasks?task_id=run-1"},
		{"/tasks?task_id=nope&limit=1", "task_id=run-1", form, "/tasks?task_id=run-1"},
		{"/tasks?task_id=run-1", `{"task_id": "nope"}`, []string{"Content-Type", "application/json"}, "/tasks?task_id=run-1"},
		{"/frameworks", "framework_id=nope", form, "/frameworks?framework_id=nope"},
		{"/slaves", "slave_id=nope", form, "/slaves?slave_id=nope"},
	} {
		_, want := c.do(t, "GET", tt.same, "")
		if resp, got := c.do(t, "POST", tt.path, tt.body, tt.header...); resp.StatusCode != 200 || got != want {
			t.Errorf("%s with body %s: got %d %s, want %s", tt.path, tt.body, resp.StatusCode, got, want)
		}
	}
	if resp, _ := c.do(t, "POST", "/tasks", "task_id="+strings.Repeat("x", 1<<20), form...); resp.StatusCode != 413 {
		t.Errorf("a form of 1 MiB: got %d, want 413", resp.StatusCode)
	}
	if resp, text := c.do(t, "POST", "/kill", "task=run-1&framework="+s.framework, form...); resp.StatusCode != 202 {
		t.Errorf("/kill: got %d %s, want 202", resp.StatusCode, text)
	}
	s.update("run-1", "TASK_KILLED")
}

func TestOperatorCalls(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	populate(t, c)
	all := shapes(t)
	for call, number := range master.Call_Type_value {
		body := `{"type": "` + call + `"`
		switch master.Call_Type(number) {
		case master.Call_GET_METRICS:
			body += `, "get_metrics": {"timeout": {"nanoseconds": 1}}`
		case master.Call_SET_LOGGING_LEVEL, master.Call_LIST_FILES, master.Call_READ_FILE:
			continue // they need a real log: see test/e2e
		case master.Call_SUBSCRIBE:
			continue // it never ends: see test/e2e
		case master.Call_TEARDOWN:
			body += `, "teardown": {"framework_id": {"value": "nope"}}`
		case master.Call_RESERVE_RESOURCES, master.Call_UNRESERVE_RESOURCES:
			body += `, "` + strings.ToLower(call) + `": {"agent_id": {"value": "nope"}}`
		case master.Call_MARK_AGENT_GONE:
			body += `, "mark_agent_gone": {"agent_id": {"value": "nope"}}`
		}
		resp, text := c.post(t, "/api/v1", body+"}", "Accept", "application/json")
		binary, data := c.post(t, "/api/v1/operator?_ts=1", body+"}", "Accept", "application/x-protobuf")
		if resp.StatusCode != binary.StatusCode {
			t.Errorf("%s: got %d in JSON, but %d in protobuf", call, resp.StatusCode, binary.StatusCode)
		}
		switch resp.StatusCode {
		case http.StatusOK:
			answer := &master.Response{}
			if err := proto.Unmarshal([]byte(data), answer); err != nil || answer.GetType().String() != call {
				t.Errorf("%s: got %v, %v", call, answer, err)
			}
			var got any
			if err := json.Unmarshal([]byte(text), &got); err != nil {
				t.Fatalf("%s: %v in %s", call, err, text)
			}
			if want, ok := all[call]; ok {
				compare(t, want, got, call)
			}
		case http.StatusNotImplemented:
			if text != "This release does not implement "+call {
				t.Errorf("%s: got 501 %q", call, text)
			}
		default:
			want := map[string]string{
				"RESERVE_RESOURCES": "400 No agent found with specified ID", "UNRESERVE_RESOURCES": "400 No agent found with specified ID",
				"TEARDOWN": "400 No framework found with specified ID", "MARK_AGENT_GONE": "404 Agent 'nope' not found",
			}[call]
			if want == "" {
				want = "400 Failed to validate master::Call: Expecting '" + strings.ToLower(call) + "' to be present"
			}
			if got := fmt.Sprint(resp.StatusCode, " ", text); got != want {
				t.Errorf("%s: got %s, want %s", call, got, want)
			}
		}
	}
}

// The binary format has an encoder of its own, so check the content of a large response, too.
func TestJSONAndProtobufAgree(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	s := populate(t, c)
	s.accept(`{"type": "SUPPRESS"}`) // so that new offers don't change the state
	_, data := c.post(t, "/api/v1", `{"type": "GET_STATE"}`, "Accept", "application/x-protobuf")
	answer := &master.Response{}
	if err := proto.Unmarshal([]byte(data), answer); err != nil {
		t.Fatal(err)
	}
	state := answer.GetGetState()
	if n := len(state.GetGetTasks().GetTasks()); n != 1 {
		t.Errorf("got %d tasks, want 1", n)
	}
	if n := len(state.GetGetTasks().GetCompletedTasks()); n != 2 {
		t.Errorf("got %d completed tasks, want 2", n)
	}
	task := state.GetGetTasks().GetTasks()[0]
	if task.GetTaskId().GetValue() != "run-1" || task.GetResources()[0].GetAllocationInfo().GetRole() != "eng/dev" ||
		task.GetResources()[0].Role != nil || len(task.GetStatuses()) != 1 || len(task.GetStatusUpdateUuid()) != 16 {
		t.Errorf("got task %v", task)
	}
	if n := len(state.GetGetFrameworks().GetFrameworks()); n != 1 {
		t.Errorf("got %d frameworks, want 1", n)
	}
	agent := state.GetGetAgents().GetAgents()[0]
	if agent.GetPid() != "slave(1)@127.0.0.1:5051" || agent.GetTotalResources()[0].GetRole() != "*" {
		t.Errorf("got agent %v", agent)
	}
}

func TestTeardownByOperator(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	for _, how := range []func(id string) (*http.Response, string){
		func(id string) (*http.Response, string) {
			return c.do(t, "POST", "/master/teardown", "frameworkId="+id, "Content-Type", "application/x-www-form-urlencoded")
		},
		func(id string) (*http.Response, string) {
			return c.post(t, "/api/v1", `{"type": "TEARDOWN", "teardown": {"framework_id": {"value": "`+id+`"}}}`)
		},
	} {
		if resp, text := how("nope"); resp.StatusCode != 400 || text != "No framework found with specified ID" {
			t.Errorf("unknown framework: got %d %q, want 400", resp.StatusCode, text)
		}
		s := c.subscribe(t, `{"user": "root", "name": "x", "failover_timeout": 60}`)
		if resp, text := how(s.framework); resp.StatusCode != 200 || text != "" {
			t.Errorf("got %d %q, want 200 and no body", resp.StatusCode, text)
		}
		if c.loop.State().Framework(s.framework) != nil {
			t.Error("the framework is still there")
		}
	}
	if resp, _ := c.do(t, "GET", "/teardown", ""); resp.StatusCode != 405 || resp.Header.Get("Allow") != "POST" {
		t.Errorf("GET: got %d, want 405", resp.StatusCode)
	}
	if resp, text := c.do(t, "POST", "/teardown", ""); resp.StatusCode != 400 || !strings.Contains(text, "'frameworkId'") {
		t.Errorf("empty body: got %d %q, want 400", resp.StatusCode, text)
	}
}

func TestMetricNames(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	s := populate(t, c)
	_, body := c.do(t, "GET", "/metrics/snapshot?timeout=100ms", "")
	var got map[string]any
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		t.Fatal(err)
	}
	for name := range shapes(t)["metrics_master"].(map[string]any) {
		if strings.HasPrefix(name, "registrar/") {
			continue // the registry adds these
		}
		if kind(got[name]) != "number" {
			t.Errorf("%s is missing", name)
		}
	}
	prefix := "master/frameworks/young/" + s.framework + "/"
	for name, want := range map[string]float64{
		"master/elected": 1, "master/tasks_running": 1, "master/tasks_finished": 2, "master/cpus_total": 4,
		"master/cpus_used": 0.1, "allocator/mesos/resources/cpus/total": 4, prefix + "subscribed": 1,
		prefix + "calls/subscribe": 1, prefix + "calls/accept": 2, prefix + "events/update": 3,
		prefix + "tasks/active/task_running": 1, prefix + "tasks/terminal/task_finished": 1,
		prefix + "roles/eng/dev/suppressed": 0,
	} {
		if got[name] != want {
			t.Errorf("%s: got %v, want %v", name, got[name], want)
		}
	}
	if resp, text := c.do(t, "GET", "/metrics/snapshot?timeout=abc", ""); resp.StatusCode != 400 || !strings.Contains(text, "Invalid timeout 'abc'") {
		t.Errorf("invalid timeout: got %d %q, want 400", resp.StatusCode, text)
	}
	resp, text := c.do(t, "GET", "/metrics", "")
	if resp.StatusCode != 200 || !strings.Contains(text, "\nmezzo_master_tasks_running 1\n") || !strings.Contains(text, "mezzo_http_requests_total") {
		t.Errorf("/metrics: got %d %s", resp.StatusCode, text)
	}
}

func TestPages(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	for _, tt := range []struct {
		path   string
		status int
		media  string
		body   string
	}{
		{"/help", 200, "text/html; charset=utf-8", ""},
		{"/nope", 404, "text/plain; charset=utf-8", "404 Not Found."},
		{"/state.json", 404, "text/plain; charset=utf-8", "404 Not Found."},
		{"/health", 200, "", ""},
		{"/health/", 200, "", ""},
		{"/master/health", 200, "", ""},
		{"/version?jsonp=cb", 200, "text/javascript", ""},
		{"/version?jsonp=alert(1)", 400, "text/plain; charset=utf-8", "Invalid 'jsonp': expecting the name of a function"},
		{"/system/stats.json", 200, "application/json", ""},
		{"/flags", 200, "application/json", `{"flags":{"port":"5050"}}`},
		{"/files/browse?path=/master/log", 404, "text/plain; charset=utf-8", ""},
		{"/memory-profiler/state", 501, "text/plain; charset=utf-8", "This release does not implement /memory-profiler"},
		{"/create-volumes", 405, "text/plain; charset=utf-8", "405 Method Not Allowed. Expecting one of { 'POST' }, but received 'GET'."},
		{"/api/v1/", 405, "text/plain; charset=utf-8", "405 Method Not Allowed. Expecting one of { 'POST' }, but received 'GET'."},
	} {
		resp, body := c.do(t, "GET", tt.path, "")
		if resp.StatusCode != tt.status || resp.Header.Get("Content-Type") != tt.media || tt.body != "" && body != tt.body {
			t.Errorf("%s: got %d %q %q, want %d %q %q", tt.path, resp.StatusCode, resp.Header.Get("Content-Type"), body, tt.status, tt.media, tt.body)
		}
		if resp, body := c.do(t, "HEAD", tt.path, ""); tt.status == 200 && (resp.StatusCode != 200 || body != "") {
			t.Errorf("HEAD %s: got %d, want 200 and no body", tt.path, resp.StatusCode)
		}
	}
	if _, body := c.do(t, "GET", "/version?jsonp=cb", ""); !strings.HasPrefix(body, `cb({"build_date":`) || !strings.HasSuffix(body, `})`) {
		t.Errorf("JSONP: got %s", body)
	}
	if resp, body := c.do(t, "GET", "/version?jsonp=cb", "", "Sec-Fetch-Site", "cross-site"); resp.StatusCode != 403 {
		t.Errorf("JSONP for a page on another site: got %d %s, want 403", resp.StatusCode, body)
	}
}

func TestLargeAnswersAreCompressed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	populate(t, c)
	_, plain := c.do(t, "GET", "/flags", "", "Accept-Encoding", "gzip")
	if !strings.HasPrefix(plain, "{") {
		t.Errorf("a short response is compressed: %q", plain)
	}
	resp, body := c.do(t, "GET", "/state", "", "Accept-Encoding", "gzip")
	if resp.Header.Get("Content-Encoding") != "gzip" {
		t.Fatalf("got header %v, want gzip", resp.Header)
	}
	r, err := gzip.NewReader(strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err != nil || !json.Valid(data) {
		t.Fatalf("got %s, %v; want valid JSON", data, err)
	}
}

// Reads of the state and calls don't hold each other up.
func TestReadsDoNotBlockTheLoop(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	s := populate(t, c)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 50 {
			if resp, _ := c.do(t, "GET", "/state", ""); resp.StatusCode != 200 {
				t.Errorf("/state: got %s, want 200", resp.Status)
			}
		}
	}()
	for range 50 {
		s.accept(`{"type": "REVIVE"}`)
	}
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		t.Fatal("reads are still running after 20s")
	}
}
