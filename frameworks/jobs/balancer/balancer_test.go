package balancer

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestDialingEndsWithTheRequest(t *testing.T) {
	t.Parallel()
	instance := httptest.NewServer(http.NotFoundHandler())
	defer instance.Close()
	request, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	b, dialed := &balancer{}, make(chan error, 1)
	b.targets.Store(&[]string{instance.Listener.Addr().String()})
	b.transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		hangUp()
		conn, err := dial(ctx, network, address)
		dialed <- err
		return conn, err
	}
	_, _ = b.RoundTrip(httptest.NewRequestWithContext(request, http.MethodGet, "/", nil)) //nolint:bodyclose // it fails
	if err := <-dialed; !errors.Is(err, context.Canceled) {
		t.Errorf("after the client has hung up, dialing ends with %v", err)
	}
}
