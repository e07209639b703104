package events

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// change is its own size.
type change int

func (c change) Size() int   { return int(c) }
func (change) Owner() string { return "" }

// pipe is a response whose writes wait for the client.
type pipe struct {
	net.Conn
	ticket *admit.Ticket
}

func (p pipe) Write(b []byte) (int, error) {
	p.ticket.Pause() // as the mux does
	return p.Conn.Write(b)
}

func (pipe) Header() http.Header { return http.Header{} }
func (pipe) WriteHeader(int)     {}
func (pipe) Flush()              {}

type rig struct {
	feed feed.Feed[int, change]
	all  *Subscribers
	down atomic.Bool // the authorizer
	// during is called while the streams that are opened next select and create events.
	during func(step string)
	// latest is the event that was created last.
	latest atomic.Pointer[weak.Pointer[operator.Event]]
}

func newRig(most int) *rig {
	gate := admit.New(admit.Defaults())
	r := &rig{all: NewSubscribers(most, gate, slog.New(slog.DiscardHandler)), during: func(string) {}}
	r.feed.Publish(new(0), nil)
	return r
}

// subscribe returns a function that checks the next event. "end" is the end of the stream.
func (r *rig) subscribe(t *testing.T, name string) (expect func(string)) {
	expect = r.open(t, name)
	expect("SUBSCRIBED")
	expect("HEARTBEAT")
	return expect
}

// open is like subscribe, but reads nothing yet.
func (r *rig) open(t *testing.T, name string) (expect func(string)) {
	during := r.during
	src := Source[int, change]{
		Feed: &r.feed,
		Snapshot: func(context.Context, *int) (endpoint.Part, func() error, error) {
			return endpoint.Part{Name: "get_state"}, func() error { return nil }, nil
		},
		Select: func(context.Context, *int, []change) ([]Pending, error) {
			if during("select"); r.down.Load() {
				return nil, &auth.UnavailableError{}
			}
			return []Pending{{Events: func() []*operator.Event {
				during("create")
				e := &operator.Event{Type: operator.Event_TASK_ADDED.Enum()}
				r.latest.Store(new(weak.Make(e)))
				return []*operator.Event{e}
			}}}, nil
		},
	}
	from, to := net.Pipe()
	t.Cleanup(func() { _ = from.Close() })
	go func() {
		defer to.Close()
		defer func() {
			if x := recover(); x != nil && x != any(http.ErrAbortHandler) {
				panic(x)
			}
		}()
		ticket, _ := r.all.gate.Admit(t.Context(), admit.Reads, name, 0) // it has room
		defer ticket.Done()
		_ = src.Serve(pipe{to, ticket}, new(http.Request).WithContext(ticket.Context()), auth.Principal{Name: name}, endpoint.JSON, r.all)
	}()
	records := recordio.NewReader(from, 1<<10)
	synctest.Wait()
	return func(want string) {
		t.Helper()
		if got, err := records.Next(); (err != nil) != (want == "end") || err == nil && !bytes.Contains(got, []byte(want)) {
			t.Fatalf("%s got %s, %v; want %s", name, got, err, want)
		}
	}
}

func TestEventsWaitForTheAuthorizer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(1)
		expect := r.subscribe(t, "a")
		r.down.Store(true)
		r.feed.Publish(new(1), []change{1})
		expect("HEARTBEAT")
		r.down.Store(false)
		expect("TASK_ADDED")
	})
}

func TestLargestHolderIsShed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(2)
		r.all.gate = admit.New(admit.Config{Seats: admit.Defaults().Seats, Memory: 3 * admit.Overhead})
		slow, fast := r.subscribe(t, "slow"), r.subscribe(t, "fast")
		for range 1000 {
			r.feed.Publish(new(1), []change{1})
			fast("TASK_ADDED")
			synctest.Wait()
		}
		time.Sleep(2 * time.Second)
		slow("end")
	})
}

// Large changes with small events don't end the stream of a client that pauses, in the snapshot or later.
func TestPausingReaderIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(1)
		expect := r.open(t, "shop")
		for _, first := range [][]string{{"SUBSCRIBED", "HEARTBEAT"}, nil} {
			for range 3 {
				r.feed.Publish(new(1), []change{2 * feed.MaxBehind})
				time.Sleep(2 * time.Second)
			}
			for _, want := range append(first, "TASK_ADDED", "TASK_ADDED", "TASK_ADDED") {
				expect(want)
			}
		}
	})
}

// A client can't keep an old state in memory by not reading its snapshot.
func TestUnreadSnapshotIsDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(1)
		expect := r.open(t, "mallory")
		r.feed.Publish(new(1), []change{2 * feed.MaxBehind})
		time.Sleep(time.Hour)
		expect("end")
		if held := r.all.gate.Stats().Bytes; held != 0 {
			t.Errorf("it still holds %d bytes", held)
		}
	})
}

func TestGreediestPrincipalLosesAStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(2)
		modest, greedy, _ := r.subscribe(t, "modest"), r.subscribe(t, "greedy"), r.subscribe(t, "greedy")
		greedy("end")
		r.feed.End()
		modest("end")
	})
}

// However many streams a principal has, only a few of them work at a time. Those of others don't wait for them.
func TestStreamsOfOnePrincipalTakeTurns(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"select", "create"} {
		synctest.Test(t, func(t *testing.T) {
			r, resume := newRig(21), make(chan struct{})
			config := admit.Defaults()
			config.Seats[admit.Reads] = 2
			r.all.gate = admit.New(config)
			shop := r.subscribe(t, "shop")
			var working atomic.Int32
			r.during = func(s string) {
				if s == step {
					working.Add(1)
					<-resume
				}
			}
			var streams []func(string)
			for range 20 {
				streams = append(streams, r.subscribe(t, "mallory"))
			}
			r.feed.Publish(new(1), []change{1})
			if synctest.Wait(); working.Load() != 2 {
				t.Errorf("%d streams %s events at a time, want 2", working.Load(), step)
			}
			r.feed.Publish(new(2), []change{1})
			shop("TASK_ADDED")
			shop("TASK_ADDED")
			close(resume)
			for _, expect := range streams {
				expect("TASK_ADDED")
				expect("TASK_ADDED")
			}
		})
	}
}

func TestEventsWaitEncoded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(1)
		expect := r.subscribe(t, "mallory")
		r.feed.Publish(new(1), []change{1})
		synctest.Wait()
		if runtime.GC(); r.latest.Load().Value() != nil {
			t.Error("the decoded event stays in memory while the client doesn't read")
		}
		expect("TASK_ADDED")
	})
}
