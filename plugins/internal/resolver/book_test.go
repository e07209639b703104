//go:build linux

package resolver

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/taskdns"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newClient returns a container with an addressBook, in a network namespace that has only loopback. Its scheduler never answers.
func newClient(t *testing.T, f *forwarder) *container {
	zone := Zone{Servers: []netip.AddrPort{netip.AddrPortFrom(at(254), 1)}}
	c := &container{folder: t.TempDir(), Record: Record{Address: at(255), Zone: zone}}
	must(t, kernel.OnOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("this test needs root: %w", err)
		}
		c.network, err = os.Open("/proc/thread-self/ns/net")
		return errors.Join(err, netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}))
	}))
	f.openBook(c)
	t.Cleanup(func() {
		c.book.remove(c)
		c.close()
	})
	return c
}

func answer(c *container, job string, scope taskdns.Scope, members ...taskdns.Member) {
	origin := taskdns.Roster{Service: taskdns.Service{Team: "team", Job: job}, Scope: scope, Members: members}
	c.book.note(&dns.Msg{Extra: []dns.RR{origin.Record()}}, c.Zone.Servers[0])
}

// tell updates a container's addressBook with the instances of the job "web", as if the scheduler had reported them.
func tell(t *testing.T, c *container, members ...taskdns.Member) {
	t.Helper()
	w := watchOf(c, "web")
	r := newRoster(members, w.roster.Load())
	r.heard = r.heard.Add(rosterLag)
	w.roster.Store(r)
	must(t, c.book.update())
}

func watchOf(c *container, job string) *watch {
	c.book.mu.Lock()
	defer c.book.mu.Unlock()
	return c.book.watched[taskdns.Service{Team: "team", Job: job}]
}

// serveNumber answers each DNS query to an instance's address with the instance's number as the response code.
func serveNumber(t *testing.T, c *container, number byte) {
	var s sockets
	must(t, s.listen(c.network, at(number)))
	t.Cleanup(s.close)
	s.serve(dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) { w.WriteMsg(new(dns.Msg).SetRcode(query, int(number))) }))
}

func connect(t *testing.T, c *container, protocol string) net.Conn {
	t.Helper()
	conn, err := c.dial(t.Context(), c.network, protocol, netip.AddrPortFrom(at(1), 53))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// wantServer checks which instance answers. If want is 0, no instance should answer.
func wantServer(t *testing.T, what string, conn net.Conn, want int) {
	t.Helper()
	got := 0
	m, _, err := (&dns.Client{Timeout: time.Minute}).ExchangeWithConn(new(dns.Msg).SetQuestion(".", dns.TypeA), &dns.Conn{Conn: conn})
	if err == nil {
		got = m.Rcode
	}
	if got != want {
		t.Errorf("%s reaches instance %d (%v), want %d", what, got, err, want)
	}
}

func TestFlowsFollowTheRoster(t *testing.T) {
	t.Parallel()
	c := newClient(t, &forwarder{})
	for number := range byte(3) {
		serveNumber(t, c, number+1)
	}
	answer(c, "web", taskdns.AnyIndex, member(1, 0, taskdns.Ready))
	stream, datagrams := connect(t, c, "tcp"), connect(t, c, "udp")
	wantServer(t, "UDP at first", datagrams, 1)

	tell(t, c, member(1, 0, taskdns.Leaving), member(2, 0, taskdns.Ready))
	wantServer(t, "an open connection to a draining instance", stream, 1)
	wantServer(t, "a new connection during the drain", connect(t, c, "tcp"), 2)
	wantServer(t, "UDP during the drain", datagrams, 2)

	second := connect(t, c, "tcp")
	tell(t, c, member(2, 0, taskdns.Leaving), member(3, 0, taskdns.Ready))
	wantServer(t, "an open connection to an ended instance", stream, 0)
	wantServer(t, "an open connection to a draining successor", second, 2)
	wantServer(t, "UDP after the second change", datagrams, 3)
	tell(t, c, member(3, 0, taskdns.Ready))
	wantServer(t, "an open connection to an ended successor", second, 0)

	tell(t, c)
	wantServer(t, "UDP without a successor", datagrams, 0)
	if _, err := c.dial(t.Context(), c.network, "tcp", netip.AddrPortFrom(at(1), 53)); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a connection without a successor gets %v, want a refusal", err)
	}

	tell(t, c, member(3, 0, taskdns.Ready))
	datagrams = connect(t, c, "udp")
	wantServer(t, "UDP with a successor again", datagrams, 3)
	third := connect(t, c, "tcp")
	answer(c, "batch", taskdns.Nobody, taskdns.Member{Address: at(1), Instance: 7})
	wantServer(t, "a connection after a fresh answer", connect(t, c, "tcp"), 1)
	wantServer(t, "UDP after a fresh answer", datagrams, 1)
	wantServer(t, "an open connection after the last redirect has ended", third, 3)
}

func TestNarrowerScopeWins(t *testing.T) {
	t.Parallel()
	c := newClient(t, &forwarder{})
	for _, scope := range []taskdns.Scope{taskdns.AnyIndex, taskdns.SameIndex, taskdns.AnyIndex, taskdns.Nobody} {
		answer(c, "web", scope, member(1, 0, taskdns.Ready))
	}
	tell(t, c, member(2, 1, taskdns.Ready))
	c.book.mu.Lock()
	defer c.book.mu.Unlock()
	if got := c.book.installed[at(1)]; got != (route{Ended: true}) {
		t.Errorf("an address of index 0 has the route %+v, want a refusal", got)
	}
}

func TestBooksAndWatchesAreBounded(t *testing.T) {
	t.Parallel()
	f := &forwarder{}
	numbered := func(n int) taskdns.Member {
		return taskdns.Member{Address: netip.AddrFrom4([4]byte{127, 2, byte(n >> 8), byte(n)})}
	}
	watches := func() int {
		f.watches.mu.Lock()
		defer f.watches.mu.Unlock()
		return len(f.watches.byPrincipal[""])
	}
	var members []taskdns.Member
	for n := range 2 * maxGiven {
		members = append(members, numbered(n))
	}
	for range 2 {
		c := newClient(t, f)
		answer(c, "web", taskdns.AnyIndex, members...)
		tell(t, c, member(1, 0, taskdns.Ready)) // the addressBook is full, and the kernel must accept all its routes in one transaction
		if len(c.book.given) != maxGiven || watches() != 1 {
			t.Errorf("got %d addresses and %d watches, want %d and one for all clients", len(c.book.given), watches(), maxGiven)
		}
	}
	for client := range maxWatches/maxServices + 1 {
		c := newClient(t, f)
		for n := range maxServices + 1 {
			answer(c, fmt.Sprint(client, "-", n), taskdns.AnyIndex, numbered(n))
		}
		if len(c.book.given) != maxServices || c.book.given[numbered(0).Address] != nil {
			t.Errorf("got %d addresses, want the latest %d", len(c.book.given), maxServices)
		}
	}
	if got := watches(); got != maxWatches {
		t.Errorf("got %d watches, want %d", got, maxWatches)
	}
}

func TestRostersAreBoundedAndTheLimitIsLogged(t *testing.T) {
	t.Parallel()
	c := newClient(t, &forwarder{})
	logged, log := io.Pipe()
	s := &Service{Folder: filepath.Dir(c.folder), Log: slog.New(slog.NewTextHandler(log, nil))}
	s.logProblems()
	t.Cleanup(func() { os.Remove(problemPipe(s.Folder)) })
	keeps := func(job byte, size int) bool {
		answer(c, fmt.Sprint(job), taskdns.AnyIndex, member(job, 0, taskdns.Ready))
		r := taskdns.Roster{Members: slices.Repeat([]taskdns.Member{member(job, 0, taskdns.Ready)}, size)}
		w := watchOf(c, fmt.Sprint(job))
		w.accept(&dns.Msg{Answer: []dns.RR{r.Record()}})
		return w.roster.Load() != nil
	}
	if keeps(0, taskdns.MaxMembers+1) {
		t.Error("a roster with too many members is kept")
	}
	const full = maxWatchedMembers / taskdns.MaxMembers
	for job := range byte(full) {
		if !keeps(job, taskdns.MaxMembers) {
			t.Fatalf("roster %d isn't kept", job)
		}
	}
	if keeps(full, 1) {
		t.Fatal("a roster beyond the principal's limit is kept")
	}
	line, _ := bufio.NewReader(logged).ReadString('\n')
	if !strings.Contains(line, "container="+filepath.Base(c.folder)) || !strings.Contains(line, "can follow only") {
		t.Errorf("the log has %q, want the container and the limit", line)
	}
	if !keeps(0, 1) || !keeps(full, 1) {
		t.Error("a roster isn't kept after another has shrunk")
	}
}
