package transport

import (
	"context"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// ReachMaster connects to the leader through a master as an agent does, and disconnects before it would register. skew is how far this
// machine's clock is ahead of that master's, or 0 if it didn't answer.
func ReachMaster(ctx context.Context, c *config.Agent, master string) (skew time.Duration, err error) {
	f, err := NewFinder(c)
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

// skewMeter compares the clock with the Date header of a response.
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
