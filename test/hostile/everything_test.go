//go:build linux

package hostile

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const operatorsSubscribe = `{"type":"SUBSCRIBE"}`

// What a task's status says if its principal has no more memory.
const masterFull, agentFull = "raise max_principal_memory", "pass large data by URI"

// A tenant uses up all of the master's limits together, and still stays within the limit for its memory. Frameworks
// share a budget with tasks and responses, so there are different ways to fill it.
func TestEverythingAtTheMaster(t *testing.T) {
	for _, tt := range []struct {
		name       string
		secure     bool
		frameworks int
		always     bool // the others run only with -exact, because they're slow
	}{
		{"all frameworks", false, allAllowed, false},
		{"all frameworks over TLS", true, allAllowed, true},
		{"some frameworks", false, 500, false},
		{"few frameworks", false, 10, true},
		{"few frameworks over TLS", true, 10, false},
	} {
		if tt.always || *exact {
			t.Run(tt.name, func(t *testing.T) { everythingAtTheMaster(t, tt.secure, tt.frameworks) })
		}
	}
}

// allAllowed stands for as many frameworks as the master lets a principal have.
const allAllowed = math.MaxInt

// largestCalls returns functions that each make one of the largest calls.
func largestCalls(t *testing.T, c *cluster.Cluster, f *cluster.Framework) (calls []func()) {
	own := strings.NewReplacer("$framework", f.ID.GetValue())
	bodies := []string{
		own.Replace(ofFramework(`"REVIVE","message":{"agent_id":{"value":"a"},"executor_id":{"value":"e"},"data":"` + megabytes(15) + `"}`)),
		own.Replace(ofFramework(`"DECLINE","decline":{"offer_ids":[` + list(190_000, `{"value":"%d`+strings.Repeat("x", 65)+`"}`) + `]}`)),
		// If the budget has no room for the previous call, these two are the largest that fit.
		own.Replace(ofFramework(`"DECLINE","decline":{"offer_ids":[` + list(150_000, `{"value":""}`) + `]}`)),
		own.Replace(ofFramework(`"DECLINE","decline":{"offer_ids":[` + list(65_000, `{"value":"%d`+strings.Repeat("x", 110)+`"}`) + `]}`)),
		own.Replace(accept(`{"value":"none"}`, list(4, strings.Replace(tinyTask, `""`, `"`+strings.Repeat("x", largeTask)+`"`, 1)))),
		own.Replace(accept(`{"value":"none"}`, list(10_000, tinyTask))),
	}
	for n, body := range slices.Concat(bodies, bodies) {
		from := f
		if n%len(bodies) == len(bodies)-1 { // so many updates can end a stream, so they get one of their own
			from = cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
			from.StepAside()
			body = strings.Replace(body, f.ID.GetValue(), from.ID.GetValue(), 1)
		}
		calls = append(calls, func() {
			answer := postWhenAdmitted(from, body)
			if !strings.HasPrefix(answer, "202") && !strings.Contains(answer, "Too many other requests") && !strings.Contains(answer, "split it") {
				t.Errorf("%.100s: %s", body, answer)
			}
		})
	}
	return calls
}

func everythingAtTheMaster(t *testing.T, secure bool, frameworks int) {
	c := start(t, cluster.Site{Agents: 3, Resources: "cpus:100;mem:100000;disk:1000", Master: "max_http_connections = 10000\n", TLS: secure})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	calls := largestCalls(t, c, f)
	b.endures(func() {
		for range 90 { // while the snapshot is short
			stall(t, c.Address, "/api/v1", operatorsSubscribe)
		}
		widePage(t, c, 10)
		f.Run(cluster.Shell("file", "truncate -s 100M large; exec sleep 1000"))
		tasks := fillWithTasks(f, "first", masterFull, 6)
		for i := range 8 { // each keeps the state, with the tasks that end next
			ask(t, c.Address, fmt.Sprint("/api/v1?", i/2), `{"type":"GET_STATE"}`)
		}
		killAll(f, tasks[2:])
		probe, deaf := subscribeDeaf(t, c), subscribeDeaf(t, c)
		streams := leaveFrameworks(t, c, frameworks)
		if frameworks != allAllowed { // otherwise, nothing is left for these
			leaveResponses(t, f, c.Address, f.Latest("file"))
			fillWithTasks(f, "second", masterFull, 4)
		}
		f.StepAside()
		leaveEvents(deaf, leaveEvents(probe, 100)-3) // the first stream shows how much fits
		for i := range 8 {
			ask(t, c.Address, fmt.Sprint("/state?", i/2), "")
		}
		leaveRequests(t, c.Address, 2500)
		for range min(len(streams), 40) { // unread states may have left no room for the calls
			_ = (<-streams).Close()
		}
		sendAtOnce(1, func(call func()) { call() }, calls...)
	})
}

// A tenant uses up all of an agent's limits together, and still stays within the limit for its memory. Large tasks share a budget with what
// the agent keeps about containers, so there are different ways to fill it. Only -exact reaches the limits for sandboxes and containers.
func TestEverythingAtTheAgent(t *testing.T) {
	t.Run("containers", func(t *testing.T) {
		everythingAtTheAgent(t, func(h *hoard, f *cluster.Framework) {
			h.leaveNames(f.ContainerOf("loud"))
			h.leaveLayers(f)
		})
	})
	if *exact { // otherwise, the containers are so few that large tasks fill most of the budget anyway
		t.Run("ordinary tasks", func(t *testing.T) { everythingAtTheAgent(t, (*hoard).leaveTasks) })
		t.Run("large tasks", func(t *testing.T) { everythingAtTheAgent(t, func(*hoard, *cluster.Framework) {}) })
	}
}

// everythingAtTheAgent calls keep while most of the tenant's budget is free.
func everythingAtTheAgent(t *testing.T, keep func(*hoard, *cluster.Framework)) {
	c := start(t, cluster.Site{
		Resources: "cpus:100;mem:100000;disk:10000", Agent: `executor_shutdown_grace_period = "100ms"`,
		Allocator: `config { allocation_interval = "50ms" }`,
	})
	b, a := newBystander(t, c), c.Agents[0]
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	f.Run(cluster.Shell("loud", "seq -f %0250g 5000 | xargs touch; sleep 1000", cluster.Resources(cluster.Scalar("cpus", 1), cluster.Scalar("mem", 256))))
	p := f.Puppet(a, "deaf")
	deaf := p.Run()
	ofOperator := [][]byte{
		[]byte(`{"type":"READ_FILE","read_file":{"offset":0,"path":"` + megabytes(15) + `"}}`),
		[]byte(`{"launch_container":{"container_id":{"value":"c"},"command":{"uris":[` + list(190_000, `{"value":"`+strings.Repeat("x", 70)+`"}`) + `]}}}`),
	}
	ofExecutor := [][]byte{
		[]byte(`{"type":"MESSAGE","message":{"data":"` + megabytes(15) + `"}}`),
		[]byte(`{"subscribe":{"unacknowledged_tasks":[` + list(50_000, tinyTask) + `]}}`),
	}
	h := &hoard{t: t, c: c, a: a, longIDs: true}
	b.endures(func() {
		for range 90 {
			stall(t, a.Address, "/api/v1/events", operatorsSubscribe)
		}
		h.failTasks(f, scaled(10_000), 0) // their sandboxes stay
		f.StepBack()
	})
	b.endures(func() {
		tasks := fillWithTasks(f, "first", agentFull, 100)
		ask(t, a.Address, "/api/v1", `{"type":"GET_STATE"}`)
		killAll(f, tasks)
		leaveOutput(t, a, f.ContainerOf("loud"))
		for range 30 { // they fill half of the executor's queue, and launches the rest
			_ = f.Send(&scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: &scheduler.Call_Message{
				AgentId: deaf.GetAgentId(), ExecutorId: deaf.GetExecutorId(), Data: make([]byte, 1<<20),
			}})
		}
		f.LaunchIn(p.Info, cluster.Shell("queued", "", large), cluster.Shell("queued-too", "", large))
		keep(h, f)
		fillWithTasks(f, "second", agentFull, 100)
		ask(t, a.Address, "/api/v1", `{"type":"GET_STATE"}`)
		for range 3 {
			ask(t, a.Address, "/files/browse?path="+f.SandboxPath("loud", ""), "")
			ask(t, a.Address, "/files/read?offset=0&length=4000000&path="+f.SandboxPath("loud", "stdout"), "")
		}
		leaveRequests(t, a.Address, 2500)
		var both sync.WaitGroup
		both.Go(func() { sendAtOnce(2, sender(a.Address, "/api/v1", mallory.Header()...), ofOperator...) })
		sendAtOnce(2, sender(a.Address, cluster.ExecutorPath, "Authorization", "Bearer "+p.Token), ofExecutor...)
		both.Wait()
	})
}

// leaveOutput attaches to a container as often as it may, and has it write output that nobody reads.
func leaveOutput(t *testing.T, a *cluster.Agent, container string) {
	api := cluster.AgentAPI{T: t, Address: a.Address, Header: mallory.Header()}
	for range 127 {
		stall(t, a.Address, "/api/v1", cluster.ContainerCall("ATTACH_CONTAINER_OUTPUT", container))
	}
	api.Must(cluster.ContainerCall(launchSession, container+".x", cluster.Running("head -c 4000000 /dev/zero >>stdout")), 200, "")
}

// leaveEvents causes megabytes of events for a framework that doesn't read them. If the master drops the stream first, it
// returns how many it caused.
func leaveEvents(f *cluster.Framework, megabytes int) int {
	body := ofFramework(`"RECONCILE","reconcile":{"tasks":[` + list(250, `{"task_id":{"value":"%d`+strings.Repeat("x", 4000)+`"}}`) + `]}`)
	body = strings.Replace(body, "$framework", f.ID.GetValue(), 1)
	for n := range megabytes {
		if !strings.HasPrefix(post(f, "", body), "202") {
			return n
		}
	}
	return megabytes
}

func killAll(f *cluster.Framework, tasks []string) {
	for _, id := range tasks {
		f.Kill(id, 0)
	}
	for _, id := range tasks {
		f.Await(id, mesos.TaskState_TASK_KILLED)
	}
}

// sender returns a function that posts JSON, and ignores the response.
func sender(address, path string, header ...string) func(body []byte) {
	return func(body []byte) {
		_, _ = cluster.Request(http.MethodPost, address, path, cluster.JSON.Media, body, header...)
	}
}

// largeTask is roughly the size of the largest task description, in bytes.
const largeTask = 3900 << 10

// large gives a task the longest name, which is twice as long in JSON.
func large(t *mesos.TaskInfo) { t.Name = new(strings.Repeat(`"`, largeTask)) }

// fillWithTasks launches large tasks on each agent until one fails for the given reason. It returns those that are running.
func fillWithTasks(f *cluster.Framework, prefix, reason string, perAgent int) (running []string) {
	on := map[string]int{}
	for {
		id := fmt.Sprint(prefix, "-", len(running))
		o := f.Offer(func(o *mesos.Offer) bool {
			return on[o.GetAgentId().GetValue()] < perAgent && cluster.Amount(o, "cpus") >= 0.1 && cluster.Amount(o, "mem") >= 32
		})
		on[o.GetAgentId().GetValue()]++
		if err := f.Accept(o, cluster.Shell(id, "exec sleep 1000", large)); err != nil {
			f.T.Error(err)
			return running
		}
		s := f.AwaitStatus(id, "runs or fails", func(s *mesos.TaskStatus) bool { return s.GetState() != mesos.TaskState_TASK_STARTING })
		if s.GetState() != mesos.TaskState_TASK_RUNNING {
			if !strings.Contains(s.GetMessage(), reason) {
				f.T.Errorf("task %s is %s: %s", id, s.GetState(), s.GetMessage())
			}
			return running
		}
		running = append(running, id)
	}
}

// sendAtOnce sends each body several times at once.
func sendAtOnce[B any](times int, send func(body B), bodies ...B) {
	var all sync.WaitGroup
	for n := range times * len(bodies) {
		all.Go(func() { send(bodies[n%len(bodies)]) })
	}
	all.Wait()
}

// dial opens a connection with a small buffer for responses.
func dial(t *testing.T, address string) net.Conn {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.(*net.TCPConn).SetReadBuffer(4096) //nolint:forcetypeassert // it's TCP
	return cluster.Secure(conn)
}

// ask sends a request as mallory, and doesn't read the response. An empty body makes it a GET.
func ask(t *testing.T, address, path, body string) net.Conn {
	conn := dial(t, address)
	method := map[bool]string{true: http.MethodGet, false: http.MethodPost}[body == ""]
	_, _ = fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		method, path, mallory.Header()[1], len(body), body)
	return conn
}

// stall is like ask, but waits for the response to begin.
func stall(t *testing.T, address, path, body string) *http.Response {
	resp := begin(t, ask(t, address, path, body)) //nolint:bodyclose // the connection ends with the test
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v", path, resp)
	}
	return resp
}

// subscribeDeaf subscribes a framework that reads only its first event.
func subscribeDeaf(t *testing.T, c *cluster.Cluster) *cluster.Framework {
	resp := stall(t, c.Address, cluster.SchedulerPath, subscribe(`"roles":["mallory"]`, `"suppressed_roles":["mallory"]`))
	e := &scheduler.Event{}
	record, err := recordio.NewReader(resp.Body, 1<<20).Next()
	if err = cmp.Or(err, cluster.JSON.Unmarshal(record, e)); err != nil {
		t.Fatal(err)
	}
	f := cluster.NewFramework(t, c, as(mallory))
	f.ID, f.Stream = e.GetSubscribed().GetFrameworkId(), resp.Header.Get("Mesos-Stream-Id")
	return f
}
