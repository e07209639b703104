package link_test

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// watchedConn fails the test if a write is long.
type watchedConn struct {
	net.Conn

	t *testing.T
}

func (c watchedConn) Write(b []byte) (int, error) {
	if len(b) > 4<<10 {
		c.t.Errorf("the agent wrote %d bytes at once", len(b))
	}
	return c.Conn.Write(b)
}

// With TLS, the master keeps a buffer for each agent, and its size depends on the agent's longest write.
func TestAgentsSendShortRecords(t *testing.T) {
	t.Parallel()
	server, address := serve(t)
	m, a := master{make(chan string, 10)}, agent{make(chan string, 10)}
	server.Lead(1, &linkv1.Welcome{MasterId: "m1"}, m)
	watch := func(ctx context.Context, master string) (net.Conn, error) {
		conn, err := dial(ctx, master)
		return watchedConn{conn, t}, err
	}
	client, done := link.NewClient([]string{address}, watch, a, slog.New(slog.DiscardHandler)), make(chan struct{})
	go func() { defer close(done); client.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	want(t, m.events, "connected a1")
	update := &linkv1.StatusUpdate{FrameworkId: "f", Status: make([]byte, 1<<20)}
	client.Send(want(t, a.events, "welcomed m1 1"), &linkv1.ToMaster{Body: &linkv1.ToMaster_Update{Update: update}})
	want(t, m.events, "received f0")
}
