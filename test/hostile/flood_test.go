//go:build linux

package hostile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// There is one flood for each class of the gate.

const (
	// With fewConnections, a master allows 750 open requests, and 875 connections from one address. So floodClients fill the gate, and
	// don't reach the cap on connections.
	fewConnections = "max_http_connections = 1000\n"
	floodClients   = 820
	floodTime      = 4 * time.Second
)

// request is what a client of a flood sends again and again.
type request struct {
	method, path, body string
	header             []string // names and values
	// status is what the request gets if it isn't refused.
	status int
	// unread keeps a response open until the flood ends.
	unread bool
}

// flood divides its clients among the requests, and checks the bystander, the refusals, and the metrics of the class.
func (b *bystander) flood(address, class, principal string, requests ...request) {
	b.t.Helper()
	client := &http.Client{Transport: &http.Transport{
		DialContext:         (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 3)}}).DialContext,
		MaxIdleConnsPerHost: floodClients, MaxConnsPerHost: floodClients, ExpectContinueTimeout: time.Minute, DisableCompression: true,
	}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	var mu sync.Mutex
	outcomes := map[string]int{}
	b.endures(func() {
		ctx, stop := context.WithTimeout(b.t.Context(), cmp.Or(b.floodTime, floodTime))
		defer stop()
		defer client.CloseIdleConnections()
		var all sync.WaitGroup
		for i := range floodClients {
			all.Go(func() {
				for ctx.Err() == nil {
					outcome := requests[i%len(requests)].send(ctx, client, address)
					mu.Lock()
					outcomes[outcome]++
					mu.Unlock()
					if outcome == refused { // otherwise, the clients would take all CPU time
						time.Sleep(500 * time.Millisecond)
					}
				}
			})
		}
		all.Wait()
	})
	b.t.Log(outcomes)
	if outcomes[refused] == 0 {
		b.t.Error("no request was refused")
	}
	for outcome, n := range outcomes {
		if outcome != answered && outcome != refused && outcome != unanswered {
			b.t.Errorf("%d times: %s", n, outcome)
		}
	}
	b.gateNames(address, "refused_total", class, principal)
}

// The expected outcomes of a request. It's unanswered if the flood ends first.
const answered, refused, unanswered = "answered", "refused", "unanswered"

// send returns an expected outcome, or else what went wrong.
func (r request) send(ctx context.Context, client *http.Client, address string) string {
	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+address+r.path, strings.NewReader(r.body))
	if err != nil {
		return err.Error()
	}
	req.Header.Set("Content-Type", cluster.JSON.Media)
	if len(r.body) > 64<<10 { // otherwise, the client could fail to write before it reads the refusal
		req.Header.Set("Expect", "100-continue")
	}
	for pair := range slices.Chunk(r.header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := client.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			return unanswered
		}
		if r.unread && errors.Is(err, io.EOF) { // it was shed while its header was being written
			return answered
		}
		return err.Error()
	}
	defer resp.Body.Close()
	if resp.StatusCode == r.status {
		if r.unread {
			<-ctx.Done()
		}
		_, _ = io.Copy(io.Discard, resp.Body) // it ends early if the request is shed
		return answered
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
	if (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable) && resp.Header.Get("Retry-After") != "" {
		return refused
	}
	return fmt.Sprintf("%d with Retry-After %q: %s", resp.StatusCode, resp.Header.Get("Retry-After"), text)
}

// gateNames checks that a counter of a daemon's gate is above 0 for a class and a principal.
func (b *bystander) gateNames(address, counter, class, principal string) {
	b.t.Helper()
	r := cluster.Ask(b.t, http.MethodGet, address, "/metrics", "", nil, b.c.Site.Operator.Header()...)
	counted := regexp.MustCompile(`(?m)^mezzo_admission_.*_total\{.*\} [1-9].*$`).FindAllString(r.Body, -1)
	want := fmt.Sprintf("mezzo_admission_%s{class=%q,principal=%q", counter, class, principal)
	if !slices.ContainsFunc(counted, func(line string) bool { return strings.HasPrefix(line, want) }) {
		b.t.Errorf("/metrics (status %d) lacks %s}; it has %q", r.Status, want, counted)
	}
}

// A compromised agent sends long messages on all of its connections. The link can't refuse a message, so they wait.
func TestFloodOfAgents(t *testing.T) {
	// Decoded, these take a hundred times their length.
	task := encoded(t, &mesos.TaskInfo{Resources: slices.Repeat([]*mesos.Resource{{}}, 100_000)})
	tasks := &hosttest.Register{Tasks: []*hosttest.Task{{TaskInfo: bytes.Repeat(task, 10)}}}
	parts := &hosttest.Register{Tasks: slices.Repeat([]*hosttest.Task{{}}, 50_000)}
	messages := [][]byte{
		append(binary.BigEndian.AppendUint32(nil, hosttest.MaxMessage), make([]byte, hosttest.MaxMessage-1)...), // it never ends
		frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: tasks}}),
		frame(t, &hosttest.ToMaster{Body: &hosttest.ToMaster_Register{Register: parts}}),
	}
	address := cluster.FreeAddress(t)
	c := start(t, cluster.Site{Master: fmt.Sprintf("insecure = true\n agent_listen = %q\n", address), Agent: "insecure = true\n"})
	b := newBystander(t, c)
	b.endures(func() { sendOnAll(t, net.IPv4(127, 0, 1, 1), address, messages) })
	b.gateNames(c.Address, "waits_total", "agents", "127.0.1.1 (agent)")
}

// sendOnAll sends one of the messages on each of the connections that a host can have. Another host must be able to register meanwhile.
func sendOnAll(t *testing.T, from net.IP, address string, messages [][]byte) {
	t.Helper()
	var all sync.WaitGroup
	for n := range 40 {
		a, err := dialMasterFrom(t, from, address, fmt.Sprint(from, "-", n))
		if err != nil {
			t.Errorf("connection %d: %v", n, err)
			break
		}
		all.Go(func() {
			_ = a.conn.SetWriteDeadline(time.Now().Add(floodTime)) // the master needn't read it
			_, _ = a.conn.Write(messages[n%len(messages)])
		})
	}
	all.Wait()
	honest, err := dialMaster(t, address, from.String())
	if err == nil {
		long := &hosttest.Task{TaskInfo: make([]byte, 256<<10)}
		err = honest.register(&hosttest.Register{AgentInfo: description(t, from.String()), Tasks: []*hosttest.Task{long}, Last: true})
	}
	if err == nil {
		err = honest.answer()
	}
	if err != nil {
		t.Errorf("an agent on another host: %v", err)
	}
}

// On an agent, executors are in the class of agents.
func TestFloodOfExecutor(t *testing.T) {
	c := configure(t, cluster.Site{Agent: `executor_shutdown_grace_period = "100ms"`})
	c.Agents[0].OpenFiles = 2700 // for about as many connections as fewConnections
	c.Start()
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.With(func(i *mesos.FrameworkInfo) { i.FailoverTimeout = new(60.0) }))
	p := f.Puppet(c.Agents[0], "flood")
	p.Run()
	f.Disconnect() // it would record every message
	body := encoded(t, &executorv1.Call{
		FrameworkId: f.ID, ExecutorId: p.Info.GetExecutorId(),
		Type: executorv1.Call_MESSAGE.Enum(), Message: &executorv1.Call_Message{Data: make([]byte, 1<<20)},
	})
	b.flood(c.Agents[0].Address, "agents", mallory.Principal, request{
		method: http.MethodPost, path: cluster.ExecutorPath, body: string(body), status: http.StatusAccepted,
		header: []string{"Authorization", "Bearer " + p.Token, "Content-Type", cluster.Protobuf.Media},
	})
}

// Each of these calls takes many megabytes once it's decoded.
func TestFloodOfChanges(t *testing.T) {
	c := start(t, cluster.Site{Master: fewConnections})
	b, f := newBystander(t, c), cluster.Subscribe(t, c, as(mallory))
	body := ofFramework(`"DECLINE","decline":{"offer_ids":[` + list(80_000, `{"value":"x%d"}`) + `]}`)
	b.flood(c.Address, "changes", mallory.Principal, request{
		method: http.MethodPost, path: cluster.SchedulerPath, body: strings.Replace(body, "$framework", f.ID.GetValue(), 1),
		header: append(mallory.Header(), "Mesos-Stream-Id", f.Stream), status: http.StatusAccepted,
	})
}

// Each ancestor of a role is listed too, so deep roles make the longest list of roles that a tenant can have. Half of the clients don't read it.
func TestFloodOfReads(t *testing.T) {
	c := start(t, cluster.Site{Master: fewConnections + smallQuota})
	b, f := newBystander(t, c), cluster.Subscribe(t, c, as(mallory))
	f.StepAside()
	for n := 0; ; n++ {
		roles := list(100, fmt.Sprintf(`"mallory/%d-%%d`, n)+strings.Repeat("<", 200)+strings.Repeat("/a", 14)+`"`)
		answer := post(f, "", subscribe(`"failover_timeout":3e7,"roles":[`+roles+`]`, `"suppressed_roles":[`+roles+`]`))
		if strings.Contains(answer, "of the master's memory") {
			break
		}
		if !strings.Contains(answer, "SUBSCRIBED") {
			t.Fatal(answer)
		}
	}
	if n := readAll(t, "http://"+c.Address+"/roles", "identity"); n < 10<<20 {
		t.Fatalf("the list of roles is only %d bytes long", n)
	}
	b.flood(c.Address, "reads", mallory.Principal,
		request{method: http.MethodGet, path: "/roles", header: append(mallory.Header(), "Accept-Encoding", "gzip"), status: http.StatusOK},
		request{method: http.MethodGet, path: "/roles", header: mallory.Header(), status: http.StatusOK, unread: true})
}

// A tenant opens event streams and pages of the web UI, reads none of them, and causes large events.
func TestFloodOfStreams(t *testing.T) {
	c := start(t, cluster.Site{Master: fewConnections})
	b, f := newBystander(t, c), cluster.Subscribe(t, c, as(mallory))
	f.StepAside()
	events := request{method: http.MethodPost, path: "/api/v1", body: `{"type":"SUBSCRIBE"}`, header: mallory.Header(), status: http.StatusOK, unread: true}
	page := request{method: http.MethodGet, path: "/ui/live?view=frameworks", header: mallory.Header(), status: http.StatusOK, unread: true}
	requests := slices.Repeat([]request{events, events, events, events, events, page}, 30)
	f.Info.Id = f.ID
	for n := range 2 {
		f.Info.Labels = labels(30_000 + n)
		body := encoded(t, &scheduler.Call{
			FrameworkId: f.ID, Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: f.Info},
		})
		requests = append(requests, request{
			method: http.MethodPost, path: cluster.SchedulerPath, body: string(body), status: http.StatusOK,
			header: append(mallory.Header(), "Mesos-Stream-Id", f.Stream, "Content-Type", cluster.Protobuf.Media),
		})
	}
	b.floodTime = 2 * floodTime // events fill the ledger slowly, and the heap is largest after that
	// A stream becomes a read as soon as it creates its first event, so that's the class in which it's shed.
	b.flood(c.Address, "reads", mallory.Principal, requests...)
}

// Strangers begin to sign in while the identity provider doesn't answer, and guess secrets. Others can still sign in, and keep their sessions.
func TestFloodOfStrangers(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-t.Context().Done() }))
	t.Cleanup(provider.Close)
	c := start(t, cluster.Site{Master: fewConnections + oidc(provider.URL)})
	signIn := func(who cluster.Login) cluster.Reply {
		return cluster.Ask(t, http.MethodPost, c.Address, "/auth/session", "", nil, who.Header()...)
	}
	cookie, _, _ := strings.Cut(signIn(shop).Header.Get("Set-Cookie"), ";")
	for range 300 {
		signIn(mallory)
	}
	guess := cluster.Login{Principal: strings.Repeat("x", 10_000), Secret: "guess"}
	requests := slices.Repeat([]request{{method: http.MethodGet, path: "/auth/oidc/start?provider=0", status: http.StatusSeeOther}}, 50)
	requests = append(requests, request{method: http.MethodGet, path: "/state", header: guess.Header(), status: http.StatusUnauthorized})
	newBystander(t, c).flood(c.Address, "strangers", "(others)", requests...)
	if err := cluster.GetJSON(c.Address, "/state", nil, "Cookie", cookie); err != nil {
		t.Error(err)
	}
}
