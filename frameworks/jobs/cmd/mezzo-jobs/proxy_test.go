package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/balancer"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The proxy limits its memory, unless the user has set a limit. The limit is for the whole process, so this test isn't parallel.
func TestProxySetsMemoryLimit(t *testing.T) {
	const own = 1 << 30
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for variable, want := range map[string]int64{"": balancer.MemoryLimit, "1GiB": own} {
		t.Setenv("GOMEMLIMIT", variable)
		debug.SetMemoryLimit(own) // the runtime reads the variable only when it starts
		ctx, stop := context.WithCancel(t.Context())
		scheduler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("tag") != "" { // the proxy has its endpoints
				stop()
			}
			_, _ = io.WriteString(w, `{"tag": "1"}`)
		}))
		root := (&app{login: leader.FromEnvironment()}).newRoot()
		root.SetArgs([]string{"job", "proxy", "web", "--listen", "127.0.0.1:0", "--scheduler", scheduler.URL})
		err := root.ExecuteContext(ctx)
		stop()
		scheduler.Close()
		if got := debug.SetMemoryLimit(-1); err != nil || got != want {
			t.Errorf("with GOMEMLIMIT=%s, the limit is %d, want %d; error: %v", variable, got, want, err)
		}
	}
}
