package link_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// signingMaster returns the agent ID and the task ID as the token. Special audiences make it refuse, fail or hang.
type signingMaster struct{ *library }

func (signingMaster) Token(ctx context.Context, agent string, r link.TokenRequest) (link.Token, error) {
	switch r.Audience {
	case "denied":
		return link.Token{}, link.ErrTokenRefused
	case "down":
		return link.Token{}, errors.New("the authorizer is down")
	case "slow":
		<-ctx.Done()
	}
	return link.Token{JWT: agent + " " + r.Task, Renew: time.Now().Add(time.Hour), Expires: time.Now().Add(2 * time.Hour)}, nil
}

// tokenAsker is an agent that sends the ID of its first connection to the conn channel, and ignores all messages.
type tokenAsker struct {
	id   string
	conn chan string
}

func (a tokenAsker) Hello() *linkv1.Hello           { return &linkv1.Hello{AgentId: a.id} }
func (tokenAsker) Received(string, *linkv1.ToAgent) {}
func (tokenAsker) Gone(string)                      {}

func (a tokenAsker) Welcomed(conn, _ string, _ uint64, _ *linkv1.Welcome) {
	select {
	case a.conn <- conn:
	default:
	}
}

func connectAsker(t *testing.T, l *library, id string) (client *link.Client, conn string) {
	t.Helper()
	a := tokenAsker{id, make(chan string, 1)}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}
	client = link.NewClient([]string{l.address}, dial, a, slog.New(slog.DiscardHandler))
	go client.Run(t.Context())
	return client, <-a.conn
}

func TestTokens(t *testing.T) {
	t.Parallel()
	l := newLibrary(t, false)
	l.server.Lead(2, &linkv1.Welcome{}, signingMaster{l})
	client, conn := connectAsker(t, l, "a")
	var asking sync.WaitGroup
	for n := range 100 { // more requests than the client has slots
		asking.Go(func() {
			got, err := client.Token(t.Context(), link.TokenRequest{Task: strconv.Itoa(n)})
			if err != nil || got.JWT != "a "+strconv.Itoa(n) || got.Expires.Sub(got.Renew).Round(time.Minute) != time.Hour {
				t.Errorf("task %d got %v, %v", n, got, err)
			}
		})
	}
	asking.Wait()
	for audience, refused := range map[string]bool{"denied": true, "down": false} {
		if _, err := client.Token(t.Context(), link.TokenRequest{Audience: audience}); err == nil || errors.Is(err, link.ErrTokenRefused) != refused {
			t.Errorf("%s: %v", audience, err)
		}
	}
	stranger, _ := connectAsker(t, l, "stranger")
	if got, err := stranger.Token(t.Context(), link.TokenRequest{}); err == nil || errors.Is(err, link.ErrTokenRefused) {
		t.Errorf("an agent that isn't registered got %v, %v", got, err)
	}

	for range 8 { // these requests bypass the client's slots, so the next request exceeds the master's limit
		client.Send(conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_TokenRequest{TokenRequest: &linkv1.TokenRequest{Audience: "slow"}}})
	}
	if _, err := client.Token(t.Context(), link.TokenRequest{}); !errors.Is(err, replica.ErrNoLeader) {
		t.Errorf("the connection survives too many requests: %v", err)
	}
}
