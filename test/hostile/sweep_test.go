//go:build linux

package hostile

import (
	"bufio"
	"cmp"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var (
	sweepAll   = flag.Bool("sweep", false, "run all of TestSweep, not only quickSweep")
	sweepCalls = flag.Int("calls", 300, "how many calls TestSweep sends at once; a principal has room for about 1,750")
)

// quickSweep has the subtests that run without -sweep.
var quickSweep = []string{"scheduler/SUBSCRIBE/8KiB", "scheduler/ACCEPT/8KiB", "master/POST-maintenance-schedule/8KiB"}

// sweptSizes are decoded sizes in KiB: the largest small call, one that reaches the limits for open requests and for decoded calls at once, and
// the largest call that isn't heavy.
var sweptSizes = []int{8, 40, 256}

const (
	// requestCost is what an open request counts as, without its call. proxyCost is added if the master passes it on. See docs/reference/limits.md.
	requestCost, proxyCost = 40 << 10, 320 << 10
	// unreadEvents is the limit for the events that a principal's executors haven't read.
	unreadEvents = 24 << 20
	// spareBytes and spareGoroutines are what a daemon may use beyond that, however many calls there are.
	spareBytes, spareGoroutines = 4 << 20, 50
	// minWaiting is how many calls must wait. Some kinds, such as event streams, are refused beyond 100.
	minWaiting = 90
	// noise is how many requests the bystander and the operator can have open.
	noise = 3
)

// Calls that wait hold no memory that isn't counted, and keep none after their clients hang up. A tenant sends each call many times while the
// authorizer doesn't answer that tenant. `make sweep` runs this for all calls and endpoints.
func TestSweep(t *testing.T) {
	s := newSweep(t)
	agentCalls := append(callsOf("/api/v1", &agent.Call{}), s.endpointsOf(s.addresses()[atAgent])...)
	containerCalls := slices.DeleteFunc(slices.Clone(agentCalls), func(c sweptCall) bool { return !strings.Contains(c.body, "container_id") })
	password, token := mallory.Header()[1], "Bearer $token"
	for _, api := range []sweptAPI{
		{"scheduler", atMaster, "", password, callsOf(cluster.SchedulerPath, &scheduler.Call{})},
		{"master", atMaster, "", password, append(callsOf("/api/v1", &master.Call{}), s.endpointsOf(s.addresses()[atMaster])...)},
		{"agent", atAgent, "", password, agentCalls},
		{"proxy", atMaster, "/agents/$agent", password, agentCalls},
		{"token", atAgent, "", token, containerCalls},
		{"executor", atAgent, "", token, callsOf(cluster.ExecutorPath, &executor.Call{})},
	} {
		for _, call := range api.calls {
			for i, size := range sweptSizes {
				name := fmt.Sprintf("%s/%s/%dKiB", api.name, call.name, size)
				if (*sweepAll || slices.Contains(quickSweep, name)) && (i == 0 || strings.Contains(call.body, "<")) {
					t.Run(name, func(t *testing.T) { s.next(t, call).attack(api, call, size<<10, min(*sweepCalls, 100_000/size)) })
				}
			}
		}
	}
}

// sweptAPI is a way to send calls. prefix goes before their paths.
type sweptAPI struct {
	name                  string
	daemon                int
	prefix, authorization string
	calls                 []sweptCall
}

// request returns a call in HTTP. Only $n is left to replace. It makes requests differ, so that they don't share a response.
func (api sweptAPI) request(call sweptCall, size int, fill func(string) string) string {
	if api.name == "master" { // it has no other file
		toLog := strings.NewReplacer("$file", "/master/log")
		call.path, call.body = toLog.Replace(call.path), toLog.Replace(call.body)
	}
	header, body := "Content-Type: application/json", grow(fill(call.body), size)
	if call.name == "ATTACH_CONTAINER_INPUT" {
		header, body = "Content-Type: application/recordio\r\nMessage-"+header, fmt.Sprintf("%d\n%s", len(body), body)
	}
	if api.name == "scheduler" && call.name != "SUBSCRIBE" {
		header += "\r\nMesos-Stream-Id: $stream"
	}
	return fill(fmt.Sprintf("%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\n%s\r\nContent-Length: %d\r\n\r\n%s",
		call.method, api.prefix+call.path, api.authorization, header, len(body), body))
}

// sweep is a cluster whose authorizers can be blocked for mallory.
type sweep struct {
	t     *testing.T
	c     *cluster.Cluster
	b     *bystander
	admin *cluster.Framework
	// gate is locked while blockingPolicy has to wait. arrivals counts its requests.
	gate     sync.RWMutex
	arrivals atomic.Int32
}

// blockingPolicy denies nothing, but waits for a server of the test.
const blockingPolicy = `package mezzo.authz

deny contains "never" if {
	input.action == "view_flags"
	http.send({"method": "GET", "url": %q, "timeout": "5m"}).status_code == 0
}
`

func newSweep(t *testing.T) *sweep {
	t.Setenv("GOMAXPROCS", "2")             // a principal then has one request at the authorizer at a time
	t.Setenv("GODEBUG", "memprofilerate=0") // makes liveHeap fast
	s := &sweep{t: t}
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		s.arrivals.Add(1)
		s.gate.RLock()
		defer s.gate.RUnlock()
	}))
	t.Cleanup(server.Close)
	s.c = configure(t, cluster.Site{
		Authorizer: `timeout = "5m"`, Allocator: `config { allocation_interval = "10ms" }`, Agent: `executor_shutdown_grace_period = "10ms"`,
	})
	cluster.Write(t, s.c.Site.Policies, "blocking.rego", fmt.Sprintf(blockingPolicy, server.URL))
	s.c.Start()
	s.admin = cluster.NewFramework(t, s.c, as(s.c.Site.Operator))
	if got := post(s.admin, "/maintenance/schedule", window(list(10_000, `{"hostname":"node-%d"}`))); got != "200 " {
		t.Fatal("set the schedule:", got)
	}
	s.b = newBystander(t, s.c)
	return s
}

// next returns the cluster for a subtest. Most share one to save time, and growth is measured from its start.
func (s *sweep) next(t *testing.T, call sweptCall) *sweep {
	if call.name == "ACCEPT" || call.name == "UPDATE_FRAMEWORK" { // they go on without their clients, for up to a minute
		return newSweep(t)
	}
	s.t, s.b.t = t, t
	for _, address := range s.addresses() {
		cluster.Eventually(t, "earlier calls end", func() error { return atMost("open requests", s.goroutines(address).requests, noise) })
	}
	for _, d := range s.b.daemons() {
		resetPeak(t, d.PID())
	}
	return s
}

// newTenant gives mallory a framework, a task, a nested container and an offer, and returns a function that fills in their IDs. They're large,
// so it shows if each call keeps a copy.
func (s *sweep) newTenant() (fill func(string) string) {
	f := cluster.Subscribe(s.t, s.c, as(mallory), cluster.Speaking(cluster.Protobuf),
		cluster.With(func(f *mesos.FrameworkInfo) { f.Labels = emptyLabels(1150) }))
	s.t.Cleanup(func() { post(s.admin, "/teardown", "frameworkId="+f.ID.GetValue()) })
	p := f.Puppet(s.c.Agents[0], "e", func(e *mesos.ExecutorInfo) { e.Name = new(strings.Repeat("x", 200_000)) })
	p.Run()
	api := cluster.AgentAPI{T: s.t, Address: s.c.Agents[0].Address, Header: []string{"Authorization", "Bearer " + p.Token}}
	api.Must(cluster.ContainerCall(launchContainer, f.ContainerOf("e")+".nested", sleepInTerminal), http.StatusOK, "")
	o := f.Offer(nil)
	return strings.NewReplacer("$framework", f.ID.GetValue(), "$stream", f.Stream, "$offer", o.GetId().GetValue(), "$agent", o.GetAgentId().GetValue(),
		"$container", f.ContainerOf("e"), "$token", p.Token, "$file", f.SandboxPath("e", "token")).Replace
}

// attack sends a call n times and hangs up. Then it sends it n times again, and lets the calls move on to their next wait.
func (s *sweep) attack(api sweptAPI, call sweptCall, size, n int) {
	address, fill := s.addresses()[api.daemon], s.newTenant()
	s.usage() // it takes two collections to empty a sync.Pool
	request, counted, before := api.request(call, size, fill), n*(requestCost+size), s.usage()
	if api.name == "proxy" {
		counted += n * proxyCost
	} else if api.name == "executor" && call.name == "SUBSCRIBE" {
		counted += unreadEvents
	}
	s.b.endures(func() {
		s.gate.Lock()
		defer s.gate.Unlock()
		s.block(func() {})
		if api.name == "scheduler" { // calls that need no decision wait for earlier calls of their framework
			s.send(address, api.request(sweptCall{"ACCEPT", call.method, call.path, operate(sweptOperations)}, 0, fill), 2*noise)
		}
		if api.name != "scheduler" || call.name == "SUBSCRIBE" { // other scheduler calls stay open, and counted, if their clients hang up
			conns := s.send(address, request, n)
			s.mustHoldOnly(counted, before)
			hangUp(conns)
			s.mustReturnTo(before)
		}
		spare := ask(s.t, address, "/flags?"+strings.Repeat("x", 10_000), "") // keeps room in mallory's budget for the next block
		conns := s.send(address, request, n)
		_ = spare.(*net.TCPConn).CloseWrite() //nolint:forcetypeassert // it's TCP
		_, _ = io.Copy(io.Discard, spare)
		s.block(func() { s.gate.Unlock(); s.gate.Lock() })
		s.mustHoldOnly(counted, before)
		hangUp(conns)
	})
}

// The indexes in addresses.
const (
	atMaster = iota
	atAgent
)

func (s *sweep) addresses() []string { return []string{s.c.Address, s.c.Agents[0].Address} }

// block puts a request that waits at the gate last in mallory's line for each authorizer. It calls advance, and waits until both are first.
func (s *sweep) block(advance func()) {
	want := int(s.arrivals.Load()) + len(s.addresses())
	for _, address := range s.addresses() {
		ask(s.t, address, "/flags", "")
	}
	advance()
	cluster.Eventually(s.t, "the authorizers are blocked", func() error { return atMost("missing requests", want-int(s.arrivals.Load()), 0) })
}

// send sends a request on n connections, and returns once each is answered or waits in the daemon. It fails the test if too few wait.
func (s *sweep) send(address, request string, n int) (conns []net.Conn) {
	before, answers := s.goroutines(address), make(chan string, n)
	for i := range n {
		conn := dial(s.t, address)
		conns = append(conns, conn)
		go func() { answers <- exchange(conn, strings.Replace(request, "$n", strconv.Itoa(i), 1)) }()
	}
	answered := -1
	cluster.Eventually(s.t, "all calls wait or are answered", func() error {
		earlier, now := answered, s.goroutines(address)
		answered = len(answers)
		return cmp.Or(atMost("new responses", answered-earlier, 0), atMost("calls starting", now.starting, 0),
			atMost("calls on their way", n-answered-max(0, now.requests-before.requests), noise+n/100))
	})
	waiting, first := n-len(answers), "none"
	if waiting < n {
		first = <-answers
	}
	s.t.Logf("%d of %d calls wait; the first response: %q", waiting, n, first)
	if waiting < min(n, minWaiting) && !neverWaiting.MatchString(s.t.Name()) {
		s.t.Error("too few calls wait; see the tables in sweepcalls_test.go")
	}
	return conns
}

func hangUp(conns []net.Conn) {
	for _, conn := range conns {
		_ = conn.(*net.TCPConn).SetLinger(0) //nolint:forcetypeassert // otherwise, the test runs out of ports
		_ = conn.Close()
	}
}

// exchange sends a request, and returns the status and the beginning of an error's text.
func exchange(conn net.Conn, request string) string {
	_, _ = io.WriteString(conn, request)
	resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 512), nil) //nolint:bodyclose // the caller closes the connection
	if err != nil {
		return err.Error()
	}
	var text []byte
	if resp.StatusCode >= http.StatusBadRequest {
		text, _ = io.ReadAll(io.LimitReader(resp.Body, 150))
	}
	return fmt.Sprintf("%d %s", resp.StatusCode, text)
}

// usage is what the master and the agent use together. Unlike their resident memory, it shows a fault long before it reaches maxMemory.
type usage struct{ bytes, goroutines int }

func (s *sweep) usage() (sum usage) {
	for _, address := range s.addresses() {
		sum.bytes += liveHeap(s.t, s.c, address)
		sum.goroutines += s.goroutines(address).all
	}
	return sum
}

func (s *sweep) mustHoldOnly(counted int, before usage) {
	held := s.usage().bytes - before.bytes
	s.t.Logf("the calls hold %d KiB, and count as up to %d KiB", held>>10, counted>>10)
	if held > counted+spareBytes {
		s.t.Error("the calls hold memory that isn't counted")
	}
}

func (s *sweep) mustReturnTo(before usage) {
	cluster.Eventually(s.t, "the daemons forget clients that hung up", func() error {
		now := s.usage()
		return cmp.Or(atMost("more goroutines", now.goroutines-before.goroutines, spareGoroutines), atMost("more bytes", now.bytes-before.bytes, spareBytes))
	})
}

// goroutineCount counts a daemon's goroutines: all, those that serve requests, and those whose requests wait for their turn to start.
type goroutineCount struct{ all, requests, starting int }

func (s *sweep) goroutines(address string) (count goroutineCount) {
	_, stacks, _ := strings.Cut(s.read(address, "/debug/pprof/goroutine?debug=1"), "\n")
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		number, _, _ := strings.Cut(stack, " ")
		n, _ := strconv.Atoi(number)
		count.all += n
		if strings.Contains(stack, "(*Mux).ServeHTTP") {
			count.requests += n
		}
		if strings.Contains(stack, "(*Allowance).Pace") {
			count.starting += n
		}
	}
	return count
}

// read gets a path as the operator.
func (s *sweep) read(address, path string) string {
	r := cluster.Ask(s.t, http.MethodGet, address, path, "", nil, s.c.Site.Operator.Header()...)
	if r.Status != http.StatusOK {
		s.t.Fatalf("get %s: %d %s", path, r.Status, r.Body)
	}
	return r.Body
}

func atMost(what string, n, limit int) error {
	if n > limit {
		return fmt.Errorf("%d %s, want at most %d", n, what, limit)
	}
	return nil
}
