package link_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// master is a handler that records each event as a line.
type master struct{ events chan string }

func (m master) Connected(conn, _, _ string, h *linkv1.Hello) {
	m.events <- "connected " + h.AgentId + " " + conn
}
func (m master) Queue(_ string, msg *linkv1.ToMaster) int {
	m.events <- fmt.Sprintf("received %s%d", msg.GetUpdate().GetFrameworkId(), msg.GetPong().GetNumber())
	return 0
}
func (master) Settle()            {}
func (m master) Gone(conn string) { m.events <- "gone " + conn }

type agent struct{ events chan string }

func (a agent) Hello() *linkv1.Hello { return &linkv1.Hello{AgentId: "a1"} }
func (a agent) Welcomed(conn, _ string, epoch uint64, w *linkv1.Welcome) {
	a.events <- fmt.Sprintf("welcomed %s %d %s", w.MasterId, epoch, conn)
}
func (a agent) Received(_ string, msg *linkv1.ToAgent) {
	a.events <- fmt.Sprintf("received %d %s%d", msg.Epoch, msg.GetKillTask().GetTaskId(), msg.GetPing().GetNumber())
}
func (a agent) Gone(conn string) { a.events <- "gone " + conn }

func want(t *testing.T, events chan string, format string) (rest string) {
	t.Helper()
	select {
	case got := <-events:
		if _, err := fmt.Sscanf(got, format+" %s", &rest); err != nil && got != format {
			t.Fatalf("got event %q, want %q", got, format)
		}
		return rest
	case <-time.After(20 * time.Second):
		t.Fatalf("no event %q within 20 s", format)
		return ""
	}
}

func serve(t *testing.T) (*link.Server, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := link.NewServer(nil, 10, slog.New(slog.DiscardHandler))
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return s, l.Addr().String()
}

// dial connects directly to a master's listener for agents.
func dial(ctx context.Context, master string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, "tcp", master)
}

func connect(t *testing.T, a link.Agent, masters ...string) *link.Client {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	c := link.NewClient(masters, dial, a, slog.New(slog.DiscardHandler))
	done := make(chan struct{})
	go func() { defer close(done); c.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return c
}

func TestAgentFindsTheLeader(t *testing.T) {
	t.Parallel()
	_, followerAddr := serve(t)
	leader, leaderAddr := serve(t)
	m := master{make(chan string, 100)}
	leader.Lead(7, &linkv1.Welcome{MasterId: "m1"}, m)

	a := agent{make(chan string, 5000)}
	c := connect(t, a, followerAddr, leaderAddr)
	conn := want(t, m.events, "connected a1")
	if got := want(t, a.events, "welcomed m1 7"); got != conn {
		t.Fatalf("the master calls the connection %q, and the agent %q", conn, got)
	}
	leader.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{Number: 3}}})
	want(t, a.events, "received 7 3")
	c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Pong{Pong: &linkv1.Pong{Number: 3}}})
	want(t, m.events, "received 3")

	// Data keeps its order.
	for i := range 1000 {
		leader.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{TaskId: fmt.Sprintf("t%d-", i)}}})
	}
	for i := range 1000 {
		want(t, a.events, fmt.Sprintf("received 7 t%d-0", i))
	}

	// A new term of leadership means a new connection with the new epoch.
	leader.Lead(9, &linkv1.Welcome{MasterId: "m2"}, m)
	want(t, m.events, "gone")
	want(t, a.events, "gone")
	again := want(t, m.events, "connected a1")
	want(t, a.events, "welcomed m2 9")
	if again == conn {
		t.Fatal("the new connection has the same id as the old one")
	}
	// Messages on an old connection are dropped.
	leader.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Shutdown{Shutdown: &linkv1.Shutdown{}}})
	c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Unregister{Unregister: &linkv1.Unregister{}}})

	// The agent can ask for a new connection.
	c.Redial(again)
	want(t, a.events, "gone")
	want(t, m.events, "gone")
	third := want(t, m.events, "connected a1")
	want(t, a.events, "welcomed m2 9")
	leader.Close(third)
	want(t, m.events, "gone")
	want(t, m.events, "connected a1")
}

// Of a framework's descriptions that wait for an agent, only the latest is sent.
func TestLatestDescriptionIsSent(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m := master{make(chan string, 10)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	got := make(chan *linkv1.UpdateFramework)
	connect(t, reader{got}, addr)
	conn := want(t, m.events, "connected a1")
	const updates = 100_000
	for i := range updates {
		for _, f := range []string{"f", "g"} {
			s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{
				FrameworkId: f, FrameworkInfo: fmt.Appendf(make([]byte, 0, 1000), "%01000d", i), Subscribed: i == updates/2,
			}}})
		}
	}
	left, subscribed := map[string]bool{"f": true, "g": true}, map[string]bool{}
	for n := 0; len(left) > 0; n++ {
		u := <-got
		subscribed[u.GetFrameworkId()] = subscribed[u.GetFrameworkId()] || u.GetSubscribed()
		if strings.HasSuffix(string(u.GetFrameworkInfo()), fmt.Sprint("0", updates-1)) {
			delete(left, u.GetFrameworkId())
		}
		if n == updates {
			t.Fatal("all descriptions were sent")
		}
	}
	if !subscribed["f"] || !subscribed["g"] {
		t.Errorf("the agent didn't hear about the subscriptions: %v", subscribed)
	}
}

// reader is an agent that reads a framework's description only when the test wants the next one.
type reader struct{ got chan *linkv1.UpdateFramework }

func (reader) Hello() *linkv1.Hello                             { return &linkv1.Hello{AgentId: "a1"} }
func (reader) Welcomed(string, string, uint64, *linkv1.Welcome) {}
func (r reader) Received(_ string, msg *linkv1.ToAgent)         { r.got <- msg.GetUpdateFramework() }
func (reader) Gone(string)                                      {}

// redialer closes every connection at once, like an agent that knows a later term of leadership.
type redialer struct {
	client *link.Client
	times  chan time.Time
}

func (u *redialer) Hello() *linkv1.Hello { return &linkv1.Hello{AgentId: "a1"} }
func (u *redialer) Welcomed(conn, _ string, _ uint64, _ *linkv1.Welcome) {
	u.times <- time.Now()
	u.client.Redial(conn)
}
func (u *redialer) Received(string, *linkv1.ToAgent) {}
func (u *redialer) Gone(string)                      {}

func TestRedialBacksOff(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, master{make(chan string, 1000)})
	u := &redialer{times: make(chan time.Time, 1000)}
	u.client = link.NewClient([]string{addr}, dial, u, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); u.client.Run(ctx) }()
	defer func() { cancel(); <-done }()
	first := <-u.times
	for range 5 {
		<-u.times
	}
	// The waits are at least half of 50, 100, 200, 400 and 800 ms.
	if took := time.Since(first); took < 775*time.Millisecond {
		t.Errorf("five more connections took only %v", took)
	}
}

func TestAgentWaitsForMaster(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()
	a := agent{make(chan string, 10)}
	connect(t, a, addr)
	if l, err = net.Listen("tcp", addr); err != nil {
		t.Fatal(err)
	}
	s := link.NewServer(nil, 10, slog.New(slog.DiscardHandler))
	go s.Serve(l)
	defer s.Stop()
	s.Lead(1, &linkv1.Welcome{MasterId: "late"}, master{make(chan string, 10)})
	want(t, a.events, "welcomed late 1")
}

func TestAgentThatDoesNotReadIsDisconnected(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m := master{make(chan string, 10)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	a := agent{make(chan string, 1)} // its second event blocks it
	c := link.NewClient([]string{addr}, dial, a, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); c.Run(ctx) }()
	defer func() {
		cancel()
		for {
			select {
			case <-a.events:
			case <-done:
				return
			}
		}
	}()
	conn := want(t, m.events, "connected a1")
	filler := make([]byte, 1<<20)
	// Neither messages from frameworks to executors nor new descriptions of a framework get an agent disconnected.
	for range 1000 {
		s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkId: "f", FrameworkInfo: filler}}})
		s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{Data: filler}}})
	}
	select {
	case event := <-m.events:
		t.Fatalf("unexpected event %q", event)
	case <-time.After(200 * time.Millisecond):
	}
	for i := 0; len(m.events) == 0; i++ {
		if i > 1000 {
			t.Fatal("the queue grew past a gigabyte")
		}
		s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{KillPolicy: filler}}})
		time.Sleep(time.Millisecond)
	}
	want(t, m.events, "gone")
}

// One host or certificate can't use up the master's connections, and agents are told why they are refused.
func TestConnectionsOfOnePeerAreLimited(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m := master{make(chan string, 1000)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	first := ""
	for range 10 {
		connect(t, agent{make(chan string, 1000)}, addr)
		first = want(t, m.events, "connected a1")
	}
	late := connect(t, agent{make(chan string, 1000)}, addr)
	for late.LastError() == nil {
		time.Sleep(time.Millisecond)
	}
	if err := late.LastError(); !strings.Contains(err.Error(), `too many agents connect as "127.0.0.1"`) {
		t.Fatal(err)
	}
	s.Close(first)
	want(t, m.events, "gone")
	want(t, m.events, "connected a1")
}

// Two bytes on the wire can take hundreds in memory.
func TestMessageWithTooManyPartsEndsTheConnection(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m := master{make(chan string, 10)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	a := agent{make(chan string, 10)}
	c := connect(t, a, addr)
	conn := want(t, m.events, "connected a1")
	want(t, a.events, "welcomed m 1")
	c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: &linkv1.Register{FrameworkInfos: make([][]byte, linkv1.MaxParts)}}})
	want(t, m.events, "gone")
}

// A message that is too long for the other side is dropped. The connection and later messages aren't affected.
func TestMessageThatIsTooLongIsDropped(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m := master{make(chan string, 10)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	a := agent{make(chan string, 10)}
	c := connect(t, a, addr)
	conn := want(t, m.events, "connected a1")
	want(t, a.events, "welcomed m 1")
	long := make([]byte, linkv1.MaxMessage)
	s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_Message{Message: &linkv1.FrameworkMessage{Data: long}}})
	s.Send(conn, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{TaskId: "t", KillPolicy: long[:linkv1.MaxMessage-100]}}})
	want(t, a.events, "received 1 t0")
	c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{Status: long}}})
	c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{FrameworkId: "f", Status: long[:linkv1.MaxMessage-100]}}})
	want(t, m.events, "received f0")
}

func TestFinishSendsEverything(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m := master{make(chan string, 5000)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	a := agent{make(chan string, 5000)}
	ctx, cancel := context.WithCancel(t.Context())
	c := link.NewClient([]string{addr}, dial, a, slog.New(slog.DiscardHandler))
	done := make(chan struct{})
	go func() { defer close(done); c.Run(ctx) }()
	conn := want(t, m.events, "connected a1")
	want(t, a.events, "welcomed m 1")
	const messages = 1000
	for i := range messages {
		c.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: &linkv1.StatusUpdate{FrameworkId: fmt.Sprintf("f%d-", i)}}})
	}
	finish, stop := context.WithTimeout(t.Context(), 20*time.Second)
	defer stop()
	c.Finish(finish)
	cancel()
	<-done
	for i := range messages {
		want(t, m.events, fmt.Sprintf("received f%d-0", i))
	}
	want(t, m.events, "gone")
}

func TestAgentSaysThatItsMasterIsTooOld(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	old := grpc.NewServer()
	go old.Serve(l)
	defer old.Stop()
	c := connect(t, agent{}, l.Addr().String())
	for c.LastError() == nil {
		time.Sleep(time.Millisecond)
	}
	if err := c.LastError(); !strings.Contains(err.Error(), "upgrade the masters first") {
		t.Error(err)
	}
}
