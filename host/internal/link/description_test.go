package link_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// launchReader is an agent that reads a launch only when the test wants the next one.
type launchReader struct {
	reader

	launches chan *linkv1.RunTask
}

func (r launchReader) Received(_ string, msg *linkv1.ToAgent) { r.launches <- msg.FirstLaunch() }

// countedConn counts the bytes that were read from a connection.
type countedConn struct {
	net.Conn

	read *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read.Add(int64(n))
	return n, err
}

// Every launch arrives with its framework's description, but a backlog of launches doesn't repeat it on the wire.
func TestDescriptionIsNotRepeated(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m, a := master{make(chan string, 10)}, launchReader{launches: make(chan *linkv1.RunTask)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	var read atomic.Int64
	counted := func(ctx context.Context, master string) (net.Conn, error) {
		conn, err := dial(ctx, master)
		return countedConn{conn, &read}, err
	}
	go link.NewClient([]string{addr}, counted, a, slog.New(slog.DiscardHandler)).Run(t.Context())
	conn := want(t, m.events, "connected a1")

	const launches, size = 3000, 64 << 10
	descriptions := [][]byte{[]byte(strings.Repeat("f", size)), []byte(strings.Repeat("g", size))}
	for n := range launches {
		run := &linkv1.RunTask{FrameworkInfo: descriptions[n/100%2]}
		msg := &linkv1.ToAgent{Body: &linkv1.ToAgent_RunTask{RunTask: run}}
		if n%3 == 0 {
			msg.Body = &linkv1.ToAgent_RunGroup{RunGroup: &linkv1.RunGroup{Tasks: []*linkv1.RunTask{run, {}}}}
		}
		s.Send(conn, msg)
	}
	for n := range launches {
		if got := (<-a.launches).GetFrameworkInfo(); !bytes.Equal(got, descriptions[n/100%2]) {
			t.Fatalf("launch %d has the description %.10q", n, got)
		}
	}
	if read.Load() > launches*size/4 { // there is no backlog until the kernel's buffers are full
		t.Errorf("the agent has read %d MiB", read.Load()>>20)
	}
}
