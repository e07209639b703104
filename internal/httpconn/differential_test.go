package httpconn_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/httpconn"
	"github.com/mezzo-cluster/mezzo/internal/httpconn/conntest"
)

// recorder returns a handler, and a function that describes each request that it has seen. The handler also checks that the request is
// charged for its header.
func recorder(t *testing.T) (_ http.HandlerFunc, requests func() []string) {
	var mu sync.Mutex
	var seen []string
	requests = func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
	return func(_ http.ResponseWriter, r *http.Request) {
		least, paid := httpconn.Overhead+len(r.RequestURI)*16, 0
		for name, values := range r.Header {
			least += len(name) + len(strings.Join(values, ""))
		}
		refund, _ := httpconn.Charge(r, least, func(bytes int) error { paid += bytes; return nil })
		defer refund()
		if paid < least && r.Context().Err() == nil {
			t.Errorf("a request for %.50q counts as %d bytes, want at least %d", r.RequestURI, paid, least)
		}
		body, err := io.ReadAll(io.LimitReader(r.Body, wanted[r.URL.Path]))
		if synctest.Wait(); err == nil && r.Context().Err() == nil {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, fmt.Sprintf("%s %s %q %q", r.Method, r.RequestURI, r.Header, body))
		}
	}, requests
}

// talk sends text in pieces, and reads whatever the server answers.
func talk(l *conntest.Listener, text string, seed uint64) {
	conn := l.Dial()
	go io.Copy(io.Discard, conn)
	go sendInPieces(conn, text, rand.New(rand.NewPCG(seed, 0))) //nolint:gosec // it must be repeatable
	time.Sleep(time.Minute)                                     // fake time
	_ = conn.Close()
	time.Sleep(time.Minute)
}

// Whatever a client sends, a handler gets the same requests as it would from net/http alone. It may get fewer if the text exceeds
// a limit, or if a trailer has a bare line feed.
func FuzzSameRequests(f *testing.F) {
	const (
		post = "POST /all HTTP/1.1\r\nHost: x\r\n"
		next = "GET /none HTTP/1.1\r\nHost: x\r\n\r\n"
	)
	for _, text := range []string{
		post + "Content-Length: 2\r\nExpect: 100-continue\r\n\r\n{}\r\n",
		post + "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n2;a\r\n{}\r\n0\r\n\r\n",
		post + "Transfer-Encoding: chunked\r\nTrailer: A\r\n\r\n0\r\nA: b\r\n c\r\n\r\n",
		"POST /some HTTP/1.0\nConnection: keep-alive\nTransfer-Encoding: chunked\nContent-Length: 7\n\n0\r\n\r\nab\r\r\n",
		"OPTIONS * HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n",
		"CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	} {
		f.Add(text+next+next, uint64(0))
	}
	f.Fuzz(func(t *testing.T, text string, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			handler, requests := recorder(t)
			plain := conntest.Listen()
			server := &http.Server{Handler: handler, MaxHeaderBytes: 16 << 10, DisableGeneralOptionsHandler: true} //nolint:gosec // needs no timeouts
			defer server.Close()
			go server.Serve(plain)
			talk(plain, text, seed)
			want := requests()
			handler, requests = recorder(t)
			counted, _ := serve(t, 1<<20, handler)
			talk(counted, text, seed)
			got := requests()
			_, trailers, _ := strings.Cut(strings.ToLower(text), "chunked")
			bare := strings.Contains(strings.ReplaceAll(trailers, "\r\n", ""), "\n")
			if bare || strings.Count(text, "\n") > 200 || strings.Count(text, ",") > 64 || len(text) > 16<<10 {
				want = want[:min(len(want), len(got))]
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %.200q, want %.200q", got, want)
			}
		})
	})
}
