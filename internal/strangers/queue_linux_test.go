package strangers

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// queued is a Queue with methods that act as its clients.
type queued struct {
	net.Listener

	t *testing.T
}

func newQueued(t *testing.T, room int) queued {
	t.Helper()
	l, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	_ = l.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)) //nolint:forcetypeassert // it's TCP
	q := queued{Queue(l, func() int { return room }), t}
	t.Cleanup(func() { _ = q.Close() })
	return q
}

// dial connects from a loopback address, as a user. Closing the connection resets it.
func (q queued) dial(from string, uid int) *net.TCPConn {
	q.t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.Fchown(int(fd), uid, -1) })
	}}
	_, port, _ := net.SplitHostPort(q.Addr().String())
	conn, err := d.Dial("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		q.t.Fatal(err)
	}
	tcp, _ := conn.(*net.TCPConn)
	_ = errors.Join(tcp.SetLinger(0), tcp.SetDeadline(time.Now().Add(time.Minute)))
	q.t.Cleanup(func() { _ = tcp.Close() })
	return tcp
}

func (q queued) accept() net.Conn {
	q.t.Helper()
	conn, err := q.Accept()
	if err != nil {
		q.t.Fatal(err)
	}
	q.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// expect checks that the next connection is a client's.
func (q queued) expect(client net.Conn) {
	q.t.Helper()
	if got, want := q.accept().RemoteAddr().String(), client.LocalAddr().String(); got != want {
		q.t.Fatalf("accepted %s, want %s", got, want)
	}
}

// burst opens connections from one address, and accepts one in a hundred. It returns the others.
func (q queued) burst(n int) (waiting []net.Conn) {
	q.t.Helper()
	for i := range n {
		if waiting = append(waiting, q.dial("127.0.0.3", -1)); i%100 == 99 {
			q.expect(waiting[0])
			waiting = waiting[1:]
		}
	}
	return waiting
}

func mustBeReset(t *testing.T, client net.Conn) {
	t.Helper()
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

// The queue drops a flood's newest connections. Other clients wait behind at most one of the remaining ones.
func TestFloodWaitsInItsOwnLine(t *testing.T) {
	t.Parallel()
	q := newQueued(t, leastToDrop)
	flood := q.burst(leastToDrop + 100)
	client := q.dial("127.0.0.2", -1)
	q.expect(flood[0])
	q.expect(client)
	mustBeReset(t, flood[len(flood)-1])
	_ = q.Close()
	mustBeReset(t, flood[1])
	if _, err := q.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a closed queue returns %v", err)
	}
}

// With few file descriptors, a burst waits in the kernel.
func TestShortQueueDropsNothing(t *testing.T) {
	t.Parallel()
	for _, room := range []int{0, 2 * fewWaiting} {
		q := newQueued(t, room)
		for _, client := range q.burst(100) {
			q.expect(client)
		}
	}
}

func TestResetConnectionsAreSkipped(t *testing.T) {
	t.Parallel()
	q := newQueued(t, mostWaiting)
	_ = q.dial("127.0.0.1", -1).Close()
	first, second, third := q.dial("127.0.0.1", -1), q.dial("127.0.0.1", -1), q.dial("127.0.0.1", -1)
	q.expect(first)
	_ = second.Close()
	q.expect(third)
}

// A local user can't impersonate others by choosing an address, or by closing the socket.
func TestSourceIsTheUser(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, to give a socket to another user")
	}
	for _, room := range []int{0, mostWaiting} {
		q := newQueued(t, room)
		for _, c := range []struct {
			from   string
			uid    int
			closes bool
			want   string
		}{
			{"127.0.0.1", 0, false, "127.0.0.1"},
			{"127.0.0.1", 1234, false, "user 1234"},
			{"127.0.0.2", 1234, false, "user 1234"},
			{"127.0.0.1", 1234, true, "unknown user"},
		} {
			if client := q.dial(c.from, c.uid); c.closes {
				_ = errors.Join(client.SetLinger(-1), client.Close())
			}
			if got := Source(q.accept()); got != c.want {
				t.Errorf("%+v: got %q", c, got)
			}
		}
	}
}

// One user can have 65,536 subordinate IDs, and give each socket another.
func TestRangeOfUserIDsHasFewSources(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, to give a socket to another user")
	}
	q := newQueued(t, mostWaiting)
	for _, c := range []struct {
		name              string
		first, step, want int
	}{
		{"ordinary users", 1000, 1, 100},
		{"one range", 100_000, 1, perGroup},
		{"different ranges", 100_000, 65_536, 100},
	} {
		sources := map[string]bool{}
		for i := range 100 {
			q.dial("127.0.0.1", c.first+i*c.step)
			sources[Source(q.accept())] = true
		}
		if len(sources) != c.want {
			t.Errorf("%s: 100 IDs have %d sources, want %d", c.name, len(sources), c.want)
		}
	}
}

// One machine can have a whole /64, and so can a whole cluster.
func TestIPv6NetworkHasFewSources(t *testing.T) {
	t.Parallel()
	count := func(format string, n int) int {
		sources, server := map[string]bool{}, netip.MustParseAddrPort("[2001:db8:ffff::1]:5050")
		for i := range n {
			sources[new(owners).sources(ends{netip.MustParseAddrPort(fmt.Sprintf(format, i)), server})[0]] = true
		}
		return len(sources)
	}
	for _, format := range []string{"[2001:db8::%x]:1", "[2001:db8::%x:0:0:1]:1"} {
		if few, many := count(format, perGroup), count(format, 5000); few != perGroup || many != perGroup {
			t.Errorf("%s: %d addresses have %d sources, and 5,000 have %d", format, perGroup, few, many)
		}
	}
	if got := count("[2001:db8:0:%x::1]:1", 1000); got != 1000 {
		t.Errorf("1,000 networks have %d sources", got)
	}
}

// Whatever room returns, a flood must leave file descriptors for the rest of the process.
func TestQueueTakesAQuarterOfTheFiles(t *testing.T) { //nolint:paralleltest // it changes a limit of the process
	var usual syscall.Rlimit
	if err := errors.Join(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &usual),
		syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 200, Max: usual.Max})); err != nil {
		t.Fatal(err)
	}
	q := newQueued(t, mostWaiting)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	q.burst(100)
	if own, _ := q.Listener.(*queue); own.waiting > 50 {
		t.Errorf("the queue has %d descriptors", own.waiting)
	}
}

// While many connections of a source wait for a turn, its new ones stay in the queue, where the budget doesn't close them.
func TestCrowdedSourceIsHeldBack(t *testing.T) {
	t.Parallel()
	q := newQueued(t, leastToDrop)
	crowds := q.Listener.(*queue).crowds //nolint:forcetypeassert // it's TCP
	q.Listener = Limit(q.Listener, Budget{Paced: true})
	n := turnsPerSource*runtime.GOMAXPROCS(0) + mostAwaitingTurn + 1
	working := make(chan net.Conn, n)
	for range n {
		_, _ = q.dial("127.0.0.3", -1).Write([]byte{0})
		conn := q.accept()
		go func() { _, _ = conn.Read(make([]byte, 1)); working <- conn }()
	}
	for len(working) < n-mostAwaitingTurn-1 || !crowds.anyLarge() {
		runtime.Gosched()
	}
	held := q.dial("127.0.0.3", -1)
	for range 3 {
		q.expect(q.dial("127.0.0.2", -1))
	}
	EndPacing(<-working)
	q.expect(held)
}

// Anybody can make a crowd of idle connections. Only its own source waits for it.
func TestOtherSourcesDoNotWaitForACrowd(t *testing.T) {
	t.Parallel()
	q := newQueued(t, leastToDrop)
	l := Limit(q.Listener, Budget{Each: 1, Total: 100, Crowd: 4 * modest})
	q.Listener = l
	l.trusted = time.Now().Add(time.Hour) // the crowd keeps making progress
	defer time.AfterFunc(30*time.Second, func() { l.mu.Lock(); defer l.mu.Unlock(); l.trusted = time.Time{} }).Stop()
	for range l.budget.Crowd {
		q.expect(q.dial("127.0.0.3", -1))
	}
	held := q.dial("127.0.0.3", -1)
	for range modest {
		q.expect(q.dial("127.0.0.2", -1))
	}
	for range modest + 1 {
		l.CloseOne()
	}
	q.expect(held)
}

// After a failover, many agents connect at once. If every new source were let in, they would push each other out of the budget.
func TestEverybodyWaitsForACrowdOfManySources(t *testing.T) {
	t.Parallel()
	q := newQueued(t, leastToDrop)
	l := Limit(q.Listener, Budget{Crowd: modest})
	q.Listener = l
	l.trusted = time.Now().Add(time.Hour)
	for i := range modest {
		q.expect(q.dial("127.0.1."+strconv.Itoa(1+i), -1))
	}
	if !l.holdsBackAll() {
		t.Error("a new source doesn't wait")
	}
}
