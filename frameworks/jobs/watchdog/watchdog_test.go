package watchdog

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// A call takes an hour. Its peer has an outage after ten minutes.
func TestCallsOutlastOnlyShortOutages(t *testing.T) {
	t.Parallel()
	const outageBegins = 10 * time.Minute
	for name, c := range map[string]struct {
		outage time.Duration
		status int // of probes during the outage, or 0 if they hang
		want   error
	}{
		"slow but live":      {0, 0, nil},
		"short outage":       {15 * time.Second, 0, nil},
		"dead master":        {time.Hour, 0, errUnreachable},
		"dead agent":         {time.Hour, http.StatusBadGateway, errUnreachable},
		"deposed master":     {time.Hour, http.StatusTemporaryRedirect, errUnreachable},
		"probes are refused": {time.Hour, http.StatusTooManyRequests, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			peer := Peer{Probe: "/probe", Send: func(ctx context.Context, r leader.Request) (*http.Response, error) {
				request, _ := http.NewRequestWithContext(ctx, r.Method, r.Path, nil)
				response := &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("")), Request: request}
				down := time.Since(began) >= outageBegins && time.Since(began) < outageBegins+c.outage
				if r.Path != "/probe" || down && c.status == 0 {
					return response, backoff.Sleep(ctx, time.Hour)
				} else if down {
					response.StatusCode = c.status
				}
				return response, nil
			}}
			response, err := peer.Do(t.Context(), leader.Request{Path: "/work"})
			if err == nil {
				response.Body.Close()
			}
			if !errors.Is(err, c.want) || err != nil && time.Since(began) > outageBegins+PeerTimeout {
				t.Errorf("%s: got %v after %v, want %v", name, err, time.Since(began), c.want)
			}
		})
	}
}
