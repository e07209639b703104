package httpconn_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/httpconn"
	"github.com/mezzo-cluster/mezzo/internal/httpconn/conntest"
)

// serve starts a server in a bubble. open is the number of connections that it still has in memory.
func serve(t *testing.T, spare int, h http.HandlerFunc) (l *conntest.Listener, open *atomic.Int64) {
	l, open = conntest.Listen(), new(atomic.Int64)
	server := &http.Server{Handler: h, MaxHeaderBytes: 16 << 10, ConnState: func(_ net.Conn, s http.ConnState) { //nolint:gosec // needs no timeouts
		open.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[s])
	}}
	httpconn.Configure(server)
	go server.Serve(httpconn.Listener{Listener: httpconn.Spare(l, spare, false)})
	t.Cleanup(func() { _ = server.Close(); time.Sleep(time.Second) }) // fake time, so that all goroutines end
	return l, open
}

// answers sends text in pieces, and returns the bodies of the successful answers.
func answers(conn net.Conn, text string, size int) (all string) {
	defer conn.Close()
	go func() {
		for ; text != ""; text = text[min(size, len(text)):] {
			_, _ = io.WriteString(conn, text[:min(size, len(text))])
		}
	}()
	_ = conn.SetReadDeadline(time.Now().Add(time.Second))
	for from := bufio.NewReader(conn); ; {
		resp, err := http.ReadResponse(from, nil) //nolint:bodyclose // the connection is closed
		if err != nil || resp.StatusCode != http.StatusOK {
			return all
		}
		body, _ := io.ReadAll(resp.Body)
		all += string(body)
	}
}

// The limit on lines applies only to headers and trailers, no matter how they're split.
func TestLines(t *testing.T) {
	t.Parallel()
	const (
		head    = "POST / HTTP/1.1\r\nHost: x\r\n"
		chunked = head + "Transfer-Encoding: chunked\r\n\r\n"
		next    = head + "\r\n"
	)
	lines := func(n int) string { return strings.Repeat("a:\r\n", n) }
	body := "T" + strings.Repeat(",\n", 1000)
	known := fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body)
	for _, tt := range []struct{ text, want string }{
		{head + lines(196) + known + next, "2001 0 "},
		{head + known + "\r\n" + head + known + next, "2001 2001 0 "},
		{"POST / HTTP/1.1\nHost: x\n\n" + next, "0 0 "},
		{chunked + "07d1;a=0\r\n" + body + "\r\n7D1 \r\n" + body + "\r\n00\r\n\r\n" + next, "4002 0 "},
		{chunked + "0\r\n" + lines(190) + "\r\n" + head + lines(190) + "\r\n", "0 0 "},
		{chunked + "0\r\n" + lines(200) + "\r\n" + next, ""},
		{chunked + "0\r\na:\n\n" + next + next, "0 "},
		{head + lines(200) + "\r\n", ""},
		{head + strings.Repeat("a:\n", 200) + "\n", ""},
		{head + known + head + lines(200) + "\r\n", "2001 "},
		{head + "Trailer: " + strings.Repeat("a,", 65) + "\r\n\r\n", ""},
		{head + "trailer: a,\r\n " + strings.Repeat("a,", 64) + "\r\n\r\n", ""},
		{head + "Te: a\r\nGroups: " + strings.Repeat("a,", 128) + "\r\n" + known, "2001 "},
	} {
		for _, size := range []int{1, 7, 4096} {
			synctest.Test(t, func(t *testing.T) {
				l, _ := serve(t, 1<<20, func(w http.ResponseWriter, r *http.Request) {
					n, _ := io.Copy(io.Discard, r.Body)
					fmt.Fprint(w, n, " ")
				})
				if got := answers(l.Dial(), tt.text, size); got != tt.want {
					t.Errorf("%.90q in pieces of %d bytes: got %q, want %q", tt.text, size, got, tt.want)
				}
			})
		}
	}
}

// The more memory spare connections use, the fewer stay open. The others are freed at once, at any stage of a request.
func TestSpareConnectionsShareBytes(t *testing.T) {
	t.Parallel()
	const head = "POST / HTTP/1.1\r\nHost: x\r\n"
	long := "A: " + strings.Repeat("b", 14<<10) + "\r\n"
	for text, want := range map[string]int64{
		"":          10,
		head + long: 4,
		head + long + "Content-Length: 1000000\r\n\r\n":              4, // the server lingers after its answer
		"GET /wait HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n": 9,
	} {
		synctest.Test(t, func(t *testing.T) {
			l, open := serve(t, 10*httpconn.Overhead, func(_ http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/wait" {
					<-r.Context().Done()
				}
			})
			for range 30 {
				conn := l.Dial()
				go io.Copy(io.Discard, conn)
				_, _ = io.WriteString(conn, text)
				synctest.Wait()
			}
			if open.Load() != want {
				t.Errorf("%.40q: %d connections are in memory, want %d", text, open.Load(), want)
			}
		})
	}
}

// A trailer counts even if the handler never sees it.
func TestTrailersAreCharged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _ := serve(t, 1<<20, func(w http.ResponseWriter, r *http.Request) {
			paid := 0
			refund, _ := httpconn.Charge(r, 0, func(bytes int) error { paid += bytes; return nil })
			before := paid
			_ = http.NewResponseController(w).Flush()
			grown := paid - before
			refund()
			fmt.Fprint(w, grown > 10_000, paid)
		})
		text := "POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n" + strings.Repeat("a:\r\n", 100) + "\r\n"
		if got := answers(l.Dial(), text, 4096); got != "true 0" {
			t.Errorf("got %q, want a charge that is given back", got)
		}
	})
}
