package balancer

import (
	"io"
	"net/http"
	"testing"
)

// After an upgrade, httputil.ReverseProxy ends the whole tunnel unless it can close only one direction.
func TestTunnelsCanBeHalfClosed(t *testing.T) {
	t.Parallel()
	received := make(chan string)
	client := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		var rest []byte
		if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
			rest, _ = io.ReadAll(io.LimitReader(conn, 4))
		} else {
			conn.Close()
		}
		received <- string(rest)
	})("GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	_, _ = io.ReadAll(client)
	_, _ = io.WriteString(client, "more")
	if got := <-received; got != "more" {
		t.Errorf("the server got %q after it had stopped sending", got)
	}
}
