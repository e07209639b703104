//go:build linux

package hostile

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// echoedFields are the header fields that daemons read in a stranger's GET, with the beginning of a plausible value.
var echoedFields = []string{
	"Host: localhost:", "Origin: http://", "Authorization: Bearer ", "Authorization: Basic ", "Cookie: mezzo-session-error=", "Cookie: mezzo-session-attempt=",
	"Accept: ", "Accept-Encoding: ", "Range: bytes=", "Upgrade: ", "X-Forwarded-Proto: ",
}

// A response stays in memory until its client reads it, and a stranger's is counted only by the size of the request. So no endpoint may repeat
// a long header field.
func TestResponsesDontRepeatHeaders(t *testing.T) {
	const length = 12_000
	c := start(t, cluster.Site{Master: "authentication \"oidc\" {\nissuer = \"http://127.0.0.1:1\"\nclient_id = \"mezzo\"\n}"})
	for _, address := range []string{c.Address, c.Agents[0].Address} {
		help := cluster.Ask(t, http.MethodGet, address, "/help", "", nil, c.Site.Operator.Header()...).Body
		paths := []string{"/", "/unknown", "/auth/oidc/start"}
		for _, link := range regexp.MustCompile(`href="/help(/[^"]+)"`).FindAllStringSubmatch(help, -1) {
			paths = append(paths, link[1])
		}
		if len(paths) < 20 {
			t.Fatalf("/help lists too few endpoints: %s", help)
		}
		for _, path := range paths {
			usual := responseSize(t, address, path, "X: y")
			for _, field := range echoedFields {
				if got := responseSize(t, address, path, field+strings.Repeat("%", length)); got > usual+length/2 {
					t.Errorf("GET %s with a long %q: the response has %d bytes instead of %d", path, field, got, usual)
				}
			}
		}
	}
}

// responseSize returns how many bytes a stranger gets for a request with one header field besides Host.
func responseSize(t *testing.T, address, path, field string) int64 {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if !strings.HasPrefix(field, "Host:") {
		field += "\r\nHost: localhost"
	}
	fmt.Fprintf(conn, "GET %s?provider=0 HTTP/1.1\r\nConnection: close\r\n%s\r\n\r\n", path, field)
	n, err := io.Copy(io.Discard, conn)
	if n == 0 {
		t.Fatalf("GET %s: no response: %v", path, err)
	}
	return n
}
