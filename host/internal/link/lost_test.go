package link_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

func TestDialLearnsWhoEndedTheConnection(t *testing.T) {
	t.Parallel()
	s, addr := serve(t)
	m, a := master{make(chan string, 100)}, agent{make(chan string, 100)}
	s.Lead(1, &linkv1.Welcome{MasterId: "m"}, m)
	c := link.NewClient([]string{addr}, func(ctx context.Context, master string) (net.Conn, error) {
		a.events <- fmt.Sprint("lost ", link.LostMaster(ctx))
		return dial(ctx, master)
	}, a, slog.New(slog.DiscardHandler))
	go c.Run(t.Context())

	want(t, a.events, "lost false")
	s.Close(want(t, a.events, "welcomed m 1"))
	want(t, a.events, "gone")
	want(t, a.events, "lost true")
	c.Redial(want(t, a.events, "welcomed m 1"))
	want(t, a.events, "gone")
	want(t, a.events, "lost false")
}
