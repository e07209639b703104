package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// answering returns a proxy whose instance answers each request with some fields, and then keeps the connection open.
func answering(t *testing.T, fields string) http.HandlerFunc {
	t.Helper()
	instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"+fields)
		<-t.Context().Done()
	}))
	t.Cleanup(instance.Close)
	return proxyTo(t, instance.Listener).ServeHTTP
}

func numbered(format string, count int) string {
	var text strings.Builder
	for n := range count {
		fmt.Fprintf(&text, format, n)
	}
	return text.String()
}

func get(send func(string) net.Conn) net.Conn {
	conn := send("GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	return conn
}

func TestFieldsOfResponsesAreLimited(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fields string
		status int
	}{
		"many cookies":      {numbered("Set-Cookie: a=%050d\r\n", 150) + "\r\n", http.StatusOK},
		"lines in the body": {"\r\nffff\r\n" + strings.Repeat("\n", 20_000), http.StatusOK},
		"too many fields":   {numbered("%d:\n", 300) + "\r\n", http.StatusBadGateway},
		"unfinished":        {numbered("%d:\n", 9000), http.StatusBadGateway},
		"names of trailers": {"Trailer: " + numbered("%d,", 9000) + "\r\n\r\n", http.StatusBadGateway},
	} {
		if got := statusOf(get(serve(t, answering(t, c.fields)))); got != c.status {
			t.Errorf("%s: got status %d, want %d", name, got, c.status)
		}
	}
}

func TestLongResponseHeadersCountTowardTheBudget(t *testing.T) {
	t.Parallel()
	const length = maxHeader - 1<<10
	// Until a header is parsed, each comma may stand for the name of a trailer field.
	for text, memory := range map[string]int{"a": length, ",": 50 * length} {
		send := serve(t, answering(t, "A: "+strings.Repeat(text, length)+"\r\n\r\n"))
		passed, most := 0, busyMemory/(perRequest+memory)
		for passed <= most && statusOf(get(send)) == http.StatusOK {
			passed++
		}
		if passed < most/4 || passed > most {
			t.Errorf("%q: %d responses are in progress, want %d to %d", text, passed, most/4, most)
		}
	}
}

func TestLongTrailersAreDropped(t *testing.T) {
	t.Parallel()
	for sent, want := range map[int]int{3: 3, 500: 0} {
		conn := get(serve(t, answering(t, "\r\n0\r\n"+numbered("%d:a\r\n", sent)+"\r\n")))
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); len(answer.Trailer) != want {
			t.Errorf("got %d of %d fields, want %d", len(answer.Trailer), sent, want)
		}
	}
}
