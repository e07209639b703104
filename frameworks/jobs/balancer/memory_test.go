package balancer

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// proxyTo returns the handler for a job with one instance.
func proxyTo(t *testing.T, instance net.Listener) http.Handler {
	t.Helper()
	scheduler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("tag") != "" {
			<-r.Context().Done()
		}
		host, port, _ := net.SplitHostPort(instance.Addr().String())
		fmt.Fprintf(w, `{"tag": "1", "endpoints": [{"address": %q, "ports": [{"number": %s}]}]}`, host, port)
	}))
	t.Cleanup(scheduler.Close)
	login, err := leader.New(leader.Config{Masters: []string{scheduler.URL}})
	if err != nil {
		t.Fatal(err)
	}
	client, err := api.NewClient(login, []string{scheduler.URL}, "")
	if err != nil {
		t.Fatal(err)
	}
	h, err := New(t.Context(), client, "web", "")
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// beginResponse reads the next request's header, and sends the start of a response. Like most servers, it uses gzip if the request allows it.
func beginResponse(t *testing.T, instance net.Listener) {
	t.Helper()
	conn, err := instance.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	r, err := http.ReadRequest(bufio.NewReader(conn))
	switch {
	case err != nil:
		t.Fatal(err)
	case r.Header.Get("Upgrade") != "":
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nstart")
	case r.Header.Get("Accept-Encoding") == "gzip":
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n")
		zip := gzip.NewWriter(conn)
		_, _ = io.WriteString(zip, "start")
		_ = zip.Flush()
	default:
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\nstart")
	}
}

func memoryInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse) //nolint:gosec // it's small
}

// Even with the budget full of requests of any kind, 20 of the proxy's 200 MiB must be left for the rest of the program.
func TestMemoryOfRequests(t *testing.T) { //nolint:paralleltest // it measures the whole process
	instance, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer instance.Close()
	send := serve(t, proxyTo(t, instance).ServeHTTP)
	for kind, rest := range map[string]string{
		"download": "\r\n",
		"upload":   "Connection: close\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n",
		"tunnel":   "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
	} {
		const count = 100
		before := memoryInUse()
		for range count {
			client := send("POST / HTTP/1.1\r\nHost: web\r\n" + rest)
			beginResponse(t, instance)
			for lines, got := bufio.NewReader(client), ""; !strings.HasSuffix(got, "start"); {
				next, err := lines.ReadString('t')
				if got += next; err != nil {
					t.Fatalf("%s: got %q, and then %v", kind, got, err)
				}
			}
		}
		each, admitted := (memoryInUse()-before)/count, busyMemory/sizeOf(&http.Request{})
		t.Logf("%s: %d KiB", kind, each>>10)
		if total := each*admitted + spareMemory; total > 180<<20 {
			t.Errorf("%s: %d requests of %d KiB and the other connections take %d MiB", kind, admitted, each>>10, total>>20)
		}
	}
}
