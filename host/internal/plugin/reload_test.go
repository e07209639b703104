//go:build unix

package plugin

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
)

// A reload under load makes no call fail. Once the new process has answered, the old one answers no more.
func TestReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := spec(t, "authorizer", "good")
	s.Config = config(`{"marker":"a","pause":"5000000"}`)
	p := f.start(s)
	old := p.Status().PID
	var stop, replaced atomic.Bool
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for !stop.Load() {
				after := replaced.Load()
				revision, err := authorize(t.Context(), p, "alice")
				switch {
				case err != nil:
					t.Errorf("a call failed: %v", err)
					return
				case revision == "b":
					replaced.Store(true)
				case after:
					t.Error("the old process answered after the new one")
				}
			}
		})
	}
	var recovered atomic.Int32
	p.OnStart(func(context.Context, grpc.ClientConnInterface, *Description) error { recovered.Add(1); return nil })
	s.Config = config(`{"marker":"b"}`)
	if err := f.Reload(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if revision, err := authorize(t.Context(), p, "alice"); err != nil || revision != "b" {
		t.Errorf("after the reload: got revision %q, %v, want b", revision, err)
	}
	stop.Store(true)
	callers.Wait()
	if status := p.Status(); status.PID == old || status.State != report.Ready || status.Restarts != 0 {
		t.Errorf("got status %+v, want a new process that is ready, and no restarts", status)
	}
	if recovered.Load() != 1 || alive(old) {
		t.Errorf("OnStart was called %d times, want once; the old process is running: %v", recovered.Load(), alive(old))
	}
}

// A failed reload doesn't affect the current process.
func TestFailedReload(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Host.options.DrainTimeout = 100 * time.Millisecond
	s := spec(t, "authorizer", "good")
	s.Config = config(`{"marker":"a"}`)
	p := f.start(s)
	old := p.Status().PID
	check := func(what string, next Spec, want string) {
		t.Helper()
		err := f.Reload(t.Context(), next)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", what, err, want)
		}
		if revision, err := authorize(t.Context(), p, "alice"); err != nil || revision != "a" || p.Status().PID != old {
			t.Errorf("%s: the old process should answer, but got revision %q, %v, status %+v", what, revision, err, p.Status())
		}
	}
	bad := s
	bad.Config = config(`{"path":"/nowhere"}`)
	check("a bad configuration", bad, "explained: stat /nowhere")
	bad = s
	bad.Binary = "/nowhere"
	check("a missing program", bad, "there is no plugin program")
	p.OnStart(func(context.Context, grpc.ClientConnInterface, *Description) error {
		return errors.New("cannot find it")
	})
	check("a failing recovery", s, "recover: cannot find it; the current process keeps running")
	p.OnStart(nil)
	if err := f.Reload(t.Context(), Spec{Kind: "authorizer", Name: "other"}); !errors.Is(err, ErrNoPlugin) {
		t.Errorf("unknown plugin: got error %v, want ErrNoPlugin", err)
	}
}

// A reload fails if calls to the current process don't end in time.
func TestReloadWaitsForCalls(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Host.options.DrainTimeout = 200 * time.Millisecond
	s := spec(t, "authorizer", "good")
	s.Config = config(`{"marker":"a","pause":"3600000000000"}`)
	s.Timeout = time.Hour
	p := f.start(s)
	ctx, cancel := context.WithCancel(t.Context())
	var caller sync.WaitGroup
	caller.Go(func() { _, _ = authorize(ctx, p, "alice") })
	eventually(t, "the call is in flight", func() bool {
		p.route.mu.Lock()
		defer p.route.mu.Unlock()
		return p.route.target.calls == 1
	})
	next := s
	next.Config = config(`{"marker":"b"}`)
	if err := f.Reload(t.Context(), next); err == nil || !strings.Contains(err.Error(), "1 calls to the current process didn't end in time") {
		t.Errorf("got %v", err)
	}
	cancel()
	caller.Wait()
	if err := f.Reload(t.Context(), next); err != nil {
		t.Error(err)
	}
}

// A reload ends the streams to the old process. New ones go to the new process.
func TestReloadEndsStreams(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := spec(t, "authorizer", "good")
	s.Config = config(`{"marker":"a"}`)
	p := f.start(s)
	client := authorizerv1.NewAuthorizerServiceClient(p.WaitingConn())
	open := func() (string, grpc.ServerStreamingClient[authorizerv1.RevisionsResponse]) {
		stream, err := client.Revisions(t.Context(), &authorizerv1.RevisionsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		first, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		return first.GetRevision(), stream
	}
	revision, stream := open()
	next := s
	next.Config = config(`{"marker":"b"}`)
	if err := f.Reload(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	// The host cancels the stream, and the draining plugin ends it, too.
	if _, err := stream.Recv(); status.Code(err) != codes.Canceled && status.Code(err) != codes.Unavailable {
		t.Errorf("the old stream ended with %v, want Canceled or Unavailable", err)
	}
	again, _ := open()
	if revision != "a" || again != "b" {
		t.Errorf("got revisions %q and %q, want a and b", revision, again)
	}
}

// A reload starts a plugin that is down without waiting for the back-off.
func TestReloadOfDownPlugin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := spec(t, "authorizer", "early")
	if err := f.Start(t.Context(), []Spec{s}, Degraded); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the plugin has failed several times", func() bool { return f.List()[0].Restarts >= 2 })
	if err := f.Reload(t.Context(), spec(t, "authorizer", "good")); err != nil {
		t.Fatal(err)
	}
	if got := f.List()[0]; got.State != report.Ready {
		t.Errorf("got status %+v, want ready", got)
	}
	kill(t, f.List()[0].PID, syscall.SIGKILL)
	eventually(t, "the new process is restarted", func() bool { return f.List()[0].State == report.Ready })
}

// A pin delays a reload only briefly, even if nobody releases it.
func TestReloadEndsPins(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.Host.options.PinTimeout = time.Millisecond
	s := spec(t, "authorizer", "good")
	p := f.start(s)
	pinned, release := p.Pin(t.Context())
	defer release()
	if err := f.Reload(t.Context(), s); err != nil || !errors.Is(context.Cause(pinned), ErrReloaded) {
		t.Errorf("the reload returned %v, and the pin ended with %v", err, context.Cause(pinned))
	}
	later, release := p.Pin(t.Context())
	defer release()
	if _, err := authorize(later, p, "alice"); err != nil {
		t.Errorf("a call with a later pin: %v", err)
	}
}
