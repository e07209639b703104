package daemon

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/peer"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// A master gets through although a stranger with many addresses connects during its handshake. Afterwards, no number of strangers
// ends its connection.
func TestStrangersAtRaftListen(t *testing.T) {
	t.Parallel()
	const most = 300
	key, err := peer.NewKey(strings.Repeat("k", 32))
	if err != nil {
		t.Fatal(err)
	}
	log, slow := slog.New(slog.DiscardHandler), tcpListener(t)
	l := peer.NewListener(limitMasters(tcpListener(t), most, log), key, log)
	defer l.Close()
	go l.Serve(func(peer.Hello) (peer.Status, error) { return peer.Status{}, nil })
	addresses := 0
	dial := func() net.Conn {
		addresses++
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(addresses>>8), byte(addresses))}}
		conn, err := from.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	flood := func(n int) {
		for range n {
			dial()
		}
		if _, err := key.Greet(t.Context(), l.Addr().String(), peer.Hello{Purpose: peer.Ask}); err != nil { // all have been accepted then
			t.Fatal(err)
		}
	}
	early := dial()
	flood(most - 10)
	go func() {
		if conn, err := slow.Accept(); err == nil {
			defer conn.Close()
			go func() { _, _ = io.Copy(early, conn) }()
			_, _ = io.Copy(conn, early)
		}
	}()
	conn, _, err := key.Dial(t.Context(), slow.Addr().String(), peer.Hello{Purpose: peer.Raft})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	flood(most)
	if _, err := accepted.Write([]byte{1}); err != nil {
		t.Error(err)
	}
}

// A master doesn't wait behind a flood from another address, even if that fills the queue. During an election, it would give up before its turn.
func TestFloodAtRaftListenWaitsInItsOwnLine(t *testing.T) {
	t.Parallel()
	mustTakeTurns(t, limitMasters(tcpListener(t), 50, slog.New(slog.DiscardHandler)))
}

// Neither does an agent. Logs and terminals need new connections from it all the time.
func TestFloodAtAgentListenWaitsInItsOwnLine(t *testing.T) {
	t.Parallel()
	mustTakeTurns(t, limitAgents(tcpListener(t), mostAgents, true, slog.New(slog.DiscardHandler)))
}

func mustTakeTurns(t *testing.T, l net.Listener) {
	t.Helper()
	defer l.Close()
	for _, last := range append(slices.Repeat([]byte{2}, 100), 3) {
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, last)}}
		conn, err := from.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	for range 10 {
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _ = conn.Close(); strangers.Source(conn) == "127.0.0.3" {
			return
		}
	}
	t.Error("the flood goes first")
}

// Strangers can't choose a key exchange that takes the master many times longer than the usual one.
func TestSlowCurvesAreRefused(t *testing.T) {
	t.Parallel()
	key, err := peer.NewKey(strings.Repeat("k", 32))
	if err != nil {
		t.Fatal(err)
	}
	raft := peer.NewListener(tcpListener(t), key, slog.New(slog.DiscardHandler))
	defer raft.Close()
	go raft.Serve(func(peer.Hello) (peer.Status, error) { return peer.Status{}, nil })
	agents, err := linkHandshake(tlsOf(t, "master"), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for curve, allowed := range map[tls.CurveID]bool{
		tls.X25519MLKEM768: true, tls.CurveP256: true, tls.CurveP384: false, tls.CurveP521: false, tls.SecP384r1MLKEM1024: false,
	} {
		answered := false
		client := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{curve}}
		client.VerifyConnection = func(tls.ConnectionState) error { answered = true; return io.EOF }
		if _, _ = tls.Dial("tcp", raft.Addr().String(), client); answered != allowed {
			t.Errorf("raft_listen answers %v: %t", curve, answered)
		}
		answered = false
		if _, _ = shakeHands(agents, client); answered != allowed {
			t.Errorf("agent_listen answers %v: %t", curve, answered)
		}
	}
}
