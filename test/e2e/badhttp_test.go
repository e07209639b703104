//go:build linux

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	typeJSON     = "application/json"
	typeProtobuf = "application/x-protobuf"
	goodInfo     = `{"user":"root","name":"x"}`
)

// Invalid requests to the scheduler API get Mesos's errors.
func TestRefusedRequests(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	for name, one := range map[string]struct {
		method, contentType, body string
		header                    []string
		status                    int
		say                       string
	}{
		"get":                     {method: "GET", status: 405},
		"put":                     {method: "PUT", contentType: typeJSON, body: "{}", status: 405},
		"no content type":         {body: "{}", status: 400, say: "Content-Type"},
		"text":                    {contentType: "text/plain", body: "{}", status: 415, say: typeProtobuf},
		"recordio":                {contentType: "application/recordio", body: "2\n{}", status: 415},
		"broken json":             {contentType: typeJSON, body: `{"type":`, status: 400},
		"not an object":           {contentType: typeJSON, body: `"x"`, status: 400},
		"empty body":              {contentType: typeJSON, status: 400},
		"broken protobuf":         {contentType: typeProtobuf, body: "\xff\xff\xff\xff", status: 400},
		"protobuf as json":        {contentType: typeJSON, body: "\x08\x01", status: 400},
		"empty object":            {contentType: typeJSON, body: `{}`, status: 400, say: "type"},
		"unknown type":            {contentType: typeJSON, body: `{"type":"FLY"}`, status: 400, say: "type"},
		"type of the wrong type":  {contentType: typeJSON, body: `{"type":1}`, status: 400},
		"subscribe with nothing":  {contentType: typeJSON, body: `{"type":"SUBSCRIBE"}`, status: 400, say: "subscribe"},
		"info without a user":     {contentType: typeJSON, body: `{"type":"SUBSCRIBE","subscribe":{"framework_info":{"name":"x"}}}`, status: 400, say: "user"},
		"ids that differ":         {contentType: typeJSON, body: `{"type":"SUBSCRIBE","framework_id":{"value":"a"},"subscribe":{"framework_info":{"user":"u","name":"n","id":{"value":"b"}}}}`, status: 400},
		"subscribe with a stream": {contentType: typeJSON, body: `{"type":"SUBSCRIBE","subscribe":{"framework_info":` + goodInfo + `}}`, header: []string{"Mesos-Stream-Id", "x"}, status: 400, say: "Mesos-Stream-Id"},
		"subscribe for html":      {contentType: typeJSON, body: `{"type":"SUBSCRIBE","subscribe":{"framework_info":` + goodInfo + `}}`, header: []string{"Accept", "text/html"}, status: 406},
		"no framework id":         {contentType: typeJSON, body: `{"type":"REVIVE"}`, status: 400, say: "framework_id"},
		"unknown framework":       {contentType: typeJSON, body: `{"type":"REVIVE","framework_id":{"value":"nobody"}}`, header: []string{"Mesos-Stream-Id", "x"}, status: 400, say: "Framework cannot be found"},
		"host of elsewhere":       {contentType: typeJSON, body: `{}`, header: []string{"Host", "evil.example"}, status: 403},
		"cross-origin":            {contentType: typeJSON, body: `{}`, header: []string{"Origin", "http://evil.example"}, status: 403},
		"deep json":               {contentType: typeJSON, body: strings.Repeat(`{"subscribe":`, 100000), status: 400},
	} {
		method := one.method
		if method == "" {
			method = http.MethodPost
		}
		r := askAs(t, method, c.Address, cluster.SchedulerPath, one.contentType, one.body, one.header...)
		if r.Status != one.status || !strings.Contains(r.Body, one.say) {
			t.Errorf("%s: %d %.200q, want %d and %q", name, r.Status, r.Body, one.status, one.say)
		}
		if r.Status == http.StatusMethodNotAllowed && !strings.Contains(r.Header.Get("Allow"), "POST") {
			t.Errorf("%s: Allow is %q", name, r.Header.Get("Allow"))
		}
	}
	checkUnknownEnums(t, c)
	checkNoFrameworks(t, c)
}

// checkUnknownEnums checks that the master and the agent refuse a protobuf call with an unknown value in a required enum.
func checkUnknownEnums(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	container := &mesos.ContainerInfo{Type: mesos.ContainerInfo_Type(99).Enum()}
	task := &mesos.TaskInfo{Name: new("t"), TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("a")}, Container: container}
	for _, one := range []struct {
		address, path string
		call          proto.Message
	}{
		{c.Address, cluster.SchedulerPath, &scheduler.Call{
			Type: scheduler.Call_ACCEPT.Enum(), FrameworkId: &mesos.FrameworkID{Value: new("f")},
			Accept: &scheduler.Call_Accept{Operations: []*mesos.Offer_Operation{cluster.Launch(task)}},
		}},
		{c.Agents[0].Address, "/api/v1", &agent.Call{
			Type:            agent.Call_LAUNCH_CONTAINER.Enum(),
			LaunchContainer: &agent.Call_LaunchContainer{ContainerId: &mesos.ContainerID{Value: new("c")}, Container: container},
		}},
	} {
		body, err := proto.Marshal(one.call)
		if err != nil {
			t.Fatal(err)
		}
		r := askAs(t, http.MethodPost, one.address, one.path, typeProtobuf, string(body))
		if r.Status != http.StatusBadRequest || !strings.Contains(r.Body, "'ContainerInfo.type' has the unknown value 99") {
			t.Errorf("unknown container.type at %s: %d %.200q", one.path, r.Status, r.Body)
		}
	}
}

// askAs is ask, with a Host header where there is one.
func askAs(t *testing.T, method, address, path, contentType, body string, header ...string) cluster.Reply {
	t.Helper()
	req, err := http.NewRequest(method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	for i := 0; i+1 < len(header); i += 2 {
		if req.Header.Set(header[i], header[i+1]); header[i] == "Host" {
			req.Host = header[i+1]
		}
	}
	resp, err := cluster.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return cluster.Reply{Status: resp.StatusCode, Header: resp.Header, Body: string(text)}
}

func checkNoFrameworks(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	var list struct {
		Frameworks []listedFramework `json:"frameworks"`
		Completed  []listedFramework `json:"completed_frameworks"`
	}
	if err := c.Get("/frameworks", &list); err != nil || len(list.Frameworks)+len(list.Completed) > 0 {
		t.Errorf("there are frameworks: %+v %v", list, err)
	}
}

// Invalid calls of a subscribed framework get Mesos's errors.
func TestRefusedCalls(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	f := cluster.Subscribe(t, c)
	call := func(stream, body string) cluster.Reply {
		header := []string{}
		if stream != "" {
			header = []string{"Mesos-Stream-Id", stream}
		}
		return askAs(t, http.MethodPost, c.Address, cluster.SchedulerPath, typeJSON, strings.ReplaceAll(body, "FRAMEWORK", f.ID.GetValue()), header...)
	}
	id := `"framework_id":{"value":"FRAMEWORK"}`
	for name, one := range map[string]struct {
		stream, body string
		status       int
		say          string
	}{
		"no stream id":       {body: `{"type":"REVIVE",` + id + `}`, status: 400, say: "Mesos-Stream-Id"},
		"another stream id":  {stream: "8d3c5eb7-8b46-4b8c-9f5d-7a3f5c3b2a10", body: `{"type":"REVIVE",` + id + `}`, status: 400, say: "didn't match"},
		"garbage stream id":  {stream: strings.Repeat("x", 4000), body: `{"type":"REVIVE",` + id + `}`, status: 400},
		"kill of nothing":    {stream: f.Stream, body: `{"type":"KILL",` + id + `}`, status: 400, say: "kill"},
		"accept of nothing":  {stream: f.Stream, body: `{"type":"ACCEPT",` + id + `}`, status: 400, say: "accept"},
		"uuid of two bytes":  {stream: f.Stream, body: `{"type":"ACKNOWLEDGE",` + id + `,"acknowledge":{"agent_id":{"value":"a"},"task_id":{"value":"t"},"uuid":"YWI="}}`, status: 400, say: "UUID"},
		"uuid that is none":  {stream: f.Stream, body: `{"type":"ACKNOWLEDGE",` + id + `,"acknowledge":{"agent_id":{"value":"a"},"task_id":{"value":"t"},"uuid":"?"}}`, status: 400},
		"task without an id": {stream: f.Stream, body: `{"type":"KILL",` + id + `,"kill":{"task_id":{}}}`, status: 400, say: "value"},
		"type UNKNOWN":       {stream: f.Stream, body: `{"type":"UNKNOWN",` + id + `}`, status: 501},
		"what is unknown":    {stream: f.Stream, body: `{"type":"REVIVE",` + id + `,"colour":"red"}`, status: 202},
	} {
		if r := call(one.stream, one.body); r.Status != one.status || !strings.Contains(r.Body, one.say) {
			t.Errorf("%s: %d %.200q, want %d and %q", name, r.Status, r.Body, one.status, one.say)
		}
	}
	var metrics map[string]float64
	if err := c.Get("/metrics/snapshot", &metrics); err != nil || metrics["master/invalid_status_update_acknowledgements"] != 1 {
		t.Errorf("invalid acknowledgements: %v %v", metrics["master/invalid_status_update_acknowledgements"], err)
	}
	f.Disconnect()
	awaitFramework(c, f, func(x listedFramework) bool { return !x.Connected })
	if r := call(f.Stream, `{"type":"REVIVE",`+id+`}`); r.Status != http.StatusForbidden || !strings.Contains(r.Body, "not subscribed") {
		t.Errorf("after the stream was closed: %d %s", r.Status, r.Body)
	}
}

// A framework with an invalid description gets an ERROR event and nothing else.
func TestRefusedFrameworks(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{Master: "root_submissions = false"})
	multi := []*mesos.FrameworkInfo_Capability{{Type: mesos.FrameworkInfo_Capability_MULTI_ROLE.Enum()}}
	for name, change := range map[string]func(*mesos.FrameworkInfo){
		"root":                     func(*mesos.FrameworkInfo) {},
		"role with a space":        func(i *mesos.FrameworkInfo) { i.User, i.Role = proto.String("nobody"), proto.String("a b") },
		"role dot":                 func(i *mesos.FrameworkInfo) { i.User, i.Role = proto.String("nobody"), proto.String(".") },
		"roles without capability": func(i *mesos.FrameworkInfo) { i.User, i.Roles = proto.String("nobody"), []string{"a"} },
		"role with capability": func(i *mesos.FrameworkInfo) {
			i.User, i.Role, i.Capabilities = proto.String("nobody"), proto.String("a"), multi
		},
		"failover timeout": func(i *mesos.FrameworkInfo) { i.User, i.FailoverTimeout = proto.String("nobody"), proto.Float64(1e300) },
		"offer filter": func(i *mesos.FrameworkInfo) {
			less := &mesos.OfferFilters_ResourceQuantities{Quantities: map[string]*mesos.Value_Scalar{"cpus": {Value: proto.Float64(-1)}}}
			i.User, i.OfferFilters = proto.String("nobody"), map[string]*mesos.OfferFilters{"*": {
				MinAllocatableResources: &mesos.OfferFilters_MinAllocatableResources{Quantities: []*mesos.OfferFilters_ResourceQuantities{less}},
			}}
		},
		"roles twice": func(i *mesos.FrameworkInfo) {
			i.User, i.Roles, i.Capabilities = proto.String("nobody"), []string{"a", "a"}, multi
		},
	} {
		f := cluster.NewFramework(t, c, cluster.With(change))
		if err := f.Subscribe(); err == nil || !strings.HasPrefix(err.Error(), "the first event is ERROR: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
	checkNoFrameworks(t, c)
}

// Requests that are too large are rejected as soon as their length is known. Incomplete and slow requests block nobody.
func TestTooLargeRequests(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	slow, err := net.Dial("tcp", c.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	fmt.Fprint(slow, "POST "+cluster.SchedulerPath+" HTTP/1.1\r\nHost: local")
	const limit = 16 << 20
	big := bytes.Repeat([]byte(" "), limit+1)
	r, err := cluster.Request(http.MethodPost, c.Address, cluster.SchedulerPath, typeJSON, big)
	if err == nil && (r.Status != http.StatusRequestEntityTooLarge || !strings.Contains(r.Body, fmt.Sprint(limit))) {
		t.Errorf("a body of %d bytes: %d %s", len(big), r.Status, r.Body)
	}
	if r := rawRequest(t, c.Address, "POST "+cluster.SchedulerPath+" HTTP/1.1\r\nHost: localhost\r\nContent-Type: "+typeJSON+"\r\nContent-Length: 99999999999\r\n\r\n"); !strings.HasPrefix(r, "HTTP/1.1 413 ") {
		t.Errorf("a length beyond the limit: %.200q", r)
	}
	if r := rawRequest(t, c.Address, "POST "+cluster.SchedulerPath+" HTTP/1.1\r\nHost: localhost\r\nContent-Type: "+typeJSON+"\r\nX: "+strings.Repeat("x", 1<<17)+"\r\n\r\n"); !strings.HasPrefix(r, "HTTP/1.1 431 ") {
		t.Errorf("a header beyond the limit: %.200q", r)
	}
	if r := rawRequest(t, c.Address, "\x00\x01\x02 nonsense\r\n\r\n"); !strings.HasPrefix(r, "HTTP/1.1 400 ") {
		t.Errorf("what is not HTTP: %.200q", r)
	}
	half, err := net.Dial("tcp", c.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer half.Close()
	fmt.Fprintf(half, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\nContent-Length: 100\r\n\r\n{", cluster.SchedulerPath, typeJSON)
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("meanwhile", "exit 0"))
	f.End("meanwhile", "STARTING RUNNING FINISHED")
	// Whoever does not come to the end of a header is given up.
	_ = slow.SetDeadline(time.Now().Add(cluster.Timeout))
	if _, err := io.ReadAll(slow); err != nil {
		t.Errorf("a connection with half a header is open after %v: %v", cluster.Timeout, err)
	}
}

func rawRequest(t *testing.T, address, text string) string {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(cluster.Timeout))
	_, _ = conn.Write([]byte(text)) // it may be refused before it is read whole
	answer := make([]byte, 4096)
	n, _ := conn.Read(answer)
	return string(answer[:n])
}

// Endpoints that exist answer, and others get status 404.
func TestOperatorPaths(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	for address, paths := range map[string][]string{
		c.Address:           {"/health", "/version", "/state", "/metrics", "/metrics/snapshot", "/slaves", "/frameworks", "/tasks", "/roles", "/flags", "/"},
		c.Agents[0].Address: {"/health", "/version", "/state", "/metrics", "/metrics/snapshot", "/containers", "/flags"},
	} {
		for _, p := range paths {
			if r := cluster.Ask(t, http.MethodGet, address, p, "", nil); r.Status != http.StatusOK {
				t.Errorf("%s%s: %d %s", address, p, r.Status, r.Body)
			}
		}
		for _, p := range []string{"/nothing", "/state.json", "/../etc/passwd"} {
			if r := cluster.Ask(t, http.MethodGet, address, p, "", nil); r.Status != http.StatusNotFound && r.Status != http.StatusBadRequest {
				t.Errorf("%s%s: %d %s", address, p, r.Status, r.Body)
			}
		}
		for _, p := range []string{"/profiler/start", "/memory-profiler/state"} {
			if r := cluster.Ask(t, http.MethodPost, address, p, typeJSON, nil); r.Status != http.StatusNotImplemented {
				t.Errorf("%s%s: %d %s", address, p, r.Status, r.Body)
			}
		}
		if r := cluster.Ask(t, http.MethodPost, address, "/api/v1", typeJSON, []byte(`{"type":"GET_HEALTH"}`)); r.Status != http.StatusOK || !strings.Contains(r.Body, `"healthy":true`) {
			t.Errorf("GET_HEALTH: %d %s", r.Status, r.Body)
		}
		if r := cluster.Ask(t, http.MethodPost, address, "/api/v1", typeJSON, []byte(`{"type":"FLY"}`)); r.Status != http.StatusBadRequest {
			t.Errorf("an unknown operator call: %d %s", r.Status, r.Body)
		}
	}
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/metrics", "", nil); !strings.Contains(r.Body, "# TYPE ") || !strings.Contains(r.Body, "master") {
		t.Errorf("/metrics: %.300s", r.Body)
	}
	var metrics map[string]float64
	if err := c.Get("/metrics/snapshot", &metrics); err != nil || metrics["master/elected"] != 1 || metrics["master/slaves_active"] != 1 {
		t.Errorf("/metrics/snapshot: %v %v", metrics, err)
	}
}

// Clients that connect to localhost may try ::1 first. No other program can get their secrets there, even if no agent holds the master's port.
func TestMasterHoldsTheOtherLocalhost(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	c.Agents[0].Kill()
	_, port, _ := net.SplitHostPort(c.Address)
	thief, err := net.Listen("tcp", "[::1]:"+port)
	if err == nil {
		_ = thief.Close()
	}
	if !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("listening at ::1: got %v, want EADDRINUSE", err)
	}
}
