package agentapi

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	v1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// slow is an agent that counts the calls that read its state, and holds them up until the channel is closed.
type slow struct {
	Agent

	readers atomic.Int32
	over    chan struct{}
}

func (s *slow) State() *agent.State {
	s.readers.Add(1)
	<-s.over
	return nil
}

// Looking up a container takes CPU time and memory, so a principal can't do it on all its connections at once.
func TestCallsAboutContainersTakeTurns(t *testing.T) {
	t.Parallel()
	id, command := idOf("parent.child"), &mesos.CommandInfo{Value: new("true")}
	for name, call := range map[string]func(*Endpoints, *http.Request, auth.Principal){
		"wait": func(e *Endpoints, r *http.Request, who auth.Principal) { _, _ = e.wait(r, who, &v1.Call{}, id) },
		"launch": func(e *Endpoints, r *http.Request, who auth.Principal) {
			_, _ = e.launch(r, who, &v1.Call{}, &v1.Call_LaunchContainer{ContainerId: id, Command: command})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a, turns := &slow{over: make(chan struct{})}, max(1, runtime.GOMAXPROCS(0)/2)
				e, r := New(Config{Agent: a}), httptest.NewRequest(http.MethodPost, "/api/v1", nil)
				var calls sync.WaitGroup
				for range turns + 10 {
					calls.Go(func() { call(e, r, auth.Principal{Name: "mallory"}) })
				}
				calls.Go(func() { call(e, r, auth.Principal{Name: "shop"}) })
				if synctest.Wait(); int(a.readers.Load()) != turns+1 {
					t.Errorf("%d calls are working, want %d of mallory and one of shop", a.readers.Load(), turns)
				}
				close(a.over)
				if calls.Wait(); int(a.readers.Load()) != turns+11 {
					t.Errorf("only %d calls got their turn", a.readers.Load())
				}
			})
		})
	}
}
