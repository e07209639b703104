package transport

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Joiner returns the join.Agent that gets a certificate with a join token, or renews an enrolled agent's certificate.
func Joiner(c *config.Agent, masters []string) *join.Agent {
	return &join.Agent{
		Store: tlsconfig.JoinStore(c.TLS), Token: string(c.JoinToken), TokenFile: c.JoinTokenFile, Enrolled: c.Enrolled, Masters: masters, Dial: dialMaster,
	}
}

// ReachMaster tests an agent's connection. It asks the given master for the leader, connects, and disconnects without
// registering. If the agent hasn't joined yet, it only asks whether the master accepts the join token. It returns how
// far the local clock is ahead of the given master's clock, or 0 if that master didn't answer.
func ReachMaster(ctx context.Context, c *config.Agent, master string) (skew time.Duration, err error) {
	if c.TLS.Joined() && !tlsconfig.JoinStore(c.TLS).Exists() {
		date, err := Joiner(c, nil).Try(ctx, master)
		if !date.IsZero() {
			skew = time.Since(date)
		}
		return skew, err
	}
	f, err := NewFinder(c, slog.New(slog.DiscardHandler))
	if err != nil {
		return 0, err
	}
	clock := &skewMeter{next: f.http.Transport}
	f.http.Transport = clock
	conn, err := f.Dial(ctx, master)
	if err == nil {
		_ = conn.Close()
	}
	return clock.skew, err
}

// skewMeter compares the local clock with the Date header of a response.
type skewMeter struct {
	next http.RoundTripper
	skew time.Duration
}

func (m *skewMeter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := m.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		m.skew = time.Since(date)
	}
	return resp, nil
}
