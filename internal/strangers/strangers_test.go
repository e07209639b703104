package strangers

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener whose clients are at any address.
type pipes struct {
	net.Listener

	next net.Conn
}

func (p *pipes) Accept() (net.Conn, error) { return p.next, nil }

type from struct {
	net.Conn

	host string
}

func (f from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.host)} }

func TestOldestOfLargestHostIsClosed(t *testing.T) {
	t.Parallel()
	p := &pipes{}
	l := Limit(p, Budget{Each: 1, PerByte: 1, Total: 12})
	var ended []func() error
	connect := func(host string) net.Conn {
		client, server := net.Pipe()
		p.next = from{server, host}
		go func() { _, _ = client.Write(make([]byte, 10)) }()
		c, _ := l.Accept()
		t.Cleanup(func() { c.Close() })
		ended = append(ended, ConnContext(t.Context(), c).Err)
		return c
	}
	wantClosed := func(want string) {
		t.Helper()
		var closed []int
		for n, err := range ended {
			if err() != nil {
				closed = append(closed, n)
			}
		}
		if fmt.Sprint(closed) != want {
			t.Fatalf("closed %v, want %s", closed, want)
		}
	}
	connect("10.0.0.1")
	doubt := Trust(tls.Server(connect("10.0.0.2"), nil))
	connect("10.0.0.2")
	talker := connect("10.0.0.2")
	wantClosed("[]")
	_, _ = io.ReadFull(talker, make([]byte, 10))
	wantClosed("[2]")
	doubt()
	wantClosed("[2 3]")
}

// One machine can have thousands of addresses. A client that has sent its first bytes then takes more than any of them.
func TestManyAddressesLockNobodyOut(t *testing.T) {
	t.Parallel()
	p := &pipes{}
	l := Limit(p, Handshakes(1<<20))
	connect := func(host string) net.Conn {
		client, server := net.Pipe()
		p.next = from{server, host}
		go func() { _, _ = client.Write(make([]byte, 3000)) }()
		c, _ := l.Accept()
		t.Cleanup(func() { c.Close() })
		return c
	}
	flood := func(first, n int) {
		for i := range n {
			connect(fmt.Sprintf("2001:db8::%x", first+i))
		}
	}
	flood(0, 200)
	honest := connect("10.0.0.1")
	ctx := ConnContext(t.Context(), honest)
	_, _ = io.ReadFull(honest, make([]byte, 3000))
	if flood(200, 100); ctx.Err() != nil {
		t.Error("the client was closed before older connections")
	}
}

// Long handshakes count as what they may take once they're parsed, until they end.
func TestLongHandshakes(t *testing.T) {
	t.Parallel()
	p := &pipes{}
	l := Limit(p, Handshakes(2<<20))
	send := func(n int) error {
		client, server := net.Pipe()
		p.next = from{server, "10.0.0.1"}
		go func() { _, _ = client.Write(make([]byte, n)) }()
		c, _ := l.Accept()
		t.Cleanup(func() { c.Close() })
		_, err := io.ReadFull(c, make([]byte, n))
		EndPacing(c) // a server would answer, or wait for more
		return err
	}
	for range 10 {
		if err := send(32 << 10); err != nil {
			t.Fatal(err)
		}
	}
	if open := l.conns.Len(); open != 2 {
		t.Errorf("%d connections are open, want 2", open)
	}
	if err := send(64 << 10); err == nil {
		t.Error("a handshake of 64 KiB was read")
	}
	for l.conns.Len() > 0 {
		l.CloseOne()
	}
	if l.used != 0 {
		t.Errorf("%d bytes are still counted", l.used)
	}
}

func TestCrowdGetsTimeToFinish(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &pipes{}
		l := Limit(p, Budget{Each: 1, Total: 2, Crowd: 2})
		connect := func(want time.Duration) net.Conn {
			t.Helper()
			_, server := net.Pipe()
			p.next = from{server, "10.0.0.1"}
			began := time.Now()
			c, _ := l.Accept()
			if waited := time.Since(began).Round(50 * time.Millisecond); waited != want {
				t.Errorf("the connection waited for %v, want %v", waited, want)
			}
			return c
		}
		slow, idle := connect(0), ConnContext(t.Context(), connect(0))
		time.AfterFunc(300*time.Millisecond, func() { Trust(slow) })
		next := connect(300 * time.Millisecond)
		time.AfterFunc(650*time.Millisecond, func() { Trust(next) })
		connect(650 * time.Millisecond)
		connect(progress)
		if idle.Err() == nil {
			t.Error("the idle connection is still open")
		}
		connect(patience - progress)
	})
}

// The header of a TLS record has five bytes, and makes the server reserve room for the whole record.
func TestAnnouncedRecordsCount(t *testing.T) {
	t.Parallel()
	const total, record = 1 << 20, 18 << 10
	p := &pipes{}
	l := Limit(p, Handshakes(total))
	for range total / record {
		client, server := net.Pipe()
		p.next = from{server, "10.0.0.1"}
		go func() { _, _ = client.Write([]byte{22, 3, 1, record >> 8, 0}) }()
		c, _ := l.Accept()
		t.Cleanup(func() { c.Close() })
		_, _ = io.ReadFull(c, make([]byte, 5))
		EndPacing(c)
	}
	if open := l.conns.Len(); open*(l.budget.Each+record) > total {
		t.Errorf("%d connections are open", open)
	}
}

// The server still has the parsed hello when it reserves room for the next record.
func TestRecordAfterHelloCounts(t *testing.T) {
	t.Parallel()
	const hello, record = 2 << 10, 16 << 10
	p := &pipes{}
	l := Limit(p, Handshakes(1<<20))
	client, server := net.Pipe()
	p.next = from{server, "10.0.0.1"}
	c, _ := l.Accept()
	defer c.Close()
	send := func(data []byte) (used int) {
		go func() { _, _ = client.Write(data) }()
		_, _ = io.ReadFull(c, make([]byte, len(data)))
		return l.used
	}
	before := send(append([]byte{22, 3, 1, hello >> 8, 0}, make([]byte, hello)...))
	if more := send([]byte{23, 3, 3, record >> 8, 0}) - before; more < record {
		t.Errorf("the header counts as %d bytes, want at least %d", more, record)
	}
}

// A browser or a proxy opens several connections at once, so it uses more memory than any one of a stranger's many addresses.
func TestBurstOutlastsOlderConnections(t *testing.T) {
	t.Parallel()
	const room = 800
	for _, perHost := range []int{1, modest, 4 * modest} {
		p := &pipes{}
		l := Limit(p, Budget{Each: 1, Total: room, Bursts: true})
		connect := func(host string, n int) (conns []context.Context) {
			for range n {
				_, server := net.Pipe()
				p.next = from{server, host}
				c, _ := l.Accept()
				t.Cleanup(func() { c.Close() })
				conns = append(conns, ConnContext(t.Context(), c))
			}
			return conns
		}
		open := func(conns []context.Context) int {
			return len(slices.DeleteFunc(conns, func(c context.Context) bool { return c.Err() != nil }))
		}
		for i := range room / perHost {
			connect(fmt.Sprintf("2001:db8::%x", i), perHost)
		}
		if got := open(connect("10.0.0.1", 50)); got != 50 {
			t.Errorf("with %d older connections per host, %d of 50 new ones are open", perHost, got)
		}
		if got := open(connect("10.0.0.2", room/3)); got > room/8 {
			t.Errorf("with %d older connections per host, one host has made room for %d", perHost, got)
		}
	}
}

// A few large connections must not pass as a burst and push out older connections from modest hosts.
func TestLargeConnectionsAreNoBurst(t *testing.T) {
	t.Parallel()
	const honest, long = 100, 39 << 10
	for name, c := range map[string]struct {
		budget      Budget
		hosts, want int
	}{
		"handshakes": {Handshakes(4 << 20), 2, honest},
		"HTTP":       {Budget{Each: 4 << 10, PerByte: 1, Total: honest * 4 << 10, Bursts: true}, 10, honest * 2 / 5},
	} {
		p := &pipes{}
		c.budget.Paced = false
		l := Limit(p, c.budget)
		connect := func(host string, bytes int) context.Context {
			client, server := net.Pipe()
			p.next = from{server, host}
			conn, _ := l.Accept()
			t.Cleanup(func() { conn.Close() })
			go func() { _, _ = client.Write(make([]byte, bytes)) }()
			_, _ = io.ReadFull(conn, make([]byte, bytes))
			return ConnContext(t.Context(), conn)
		}
		var open []context.Context
		for i := range honest {
			open = append(open, connect(fmt.Sprintf("10.0.0.%d", i), 1))
		}
		for i := range 10 {
			connect(fmt.Sprintf("10.0.1.%d", i%c.hosts), long)
		}
		if open = slices.DeleteFunc(open, func(c context.Context) bool { return c.Err() != nil }); len(open) < c.want {
			t.Errorf("%s: %d connections of modest hosts are left, want at least %d", name, len(open), c.want)
		}
	}
}
