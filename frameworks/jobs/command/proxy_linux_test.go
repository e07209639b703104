package command

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Clients that connect to localhost try ::1 first, and would send their requests to whoever listens there.
func TestOthersCantListenOnTheProxysOtherLocalhost(t *testing.T) {
	t.Parallel()
	free, err := net.Listen("tcp", ":0") // on all addresses
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(free.Addr().String())
	_ = free.Close()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	scheduler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("tag") != "" {
			stop()
		} else if thief, err := net.Listen("tcp", "[::1]:"+port); err == nil {
			_ = thief.Close()
			t.Error("another program can listen at ::1")
		}
		_, _ = io.WriteString(w, `{"tag": "1"}`)
	}))
	defer scheduler.Close()
	a := newApp(leader.FromEnvironment())
	root := a.newRoot()
	root.AddCommand(a.newJob())
	root.SetArgs([]string{"job", "proxy", "web", "--listen", "127.0.57.2:" + port, "--scheduler", scheduler.URL}) // no other test uses this address
	if err := root.ExecuteContext(ctx); err != nil {
		t.Error(err)
	}
}
