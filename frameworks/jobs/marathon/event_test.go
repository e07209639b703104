package marathon

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// A client that is hung up on can block its handler for a while. Its events must not stay in memory until then.
func TestSlowClientsKeepNoEvents(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	s, slow := &server{}, &stream{requests: make(chan event, backlog), end: end}
	s.streams.Store(slow, nil)
	for range backlog + 2 {
		s.broadcast("api_post_event", object{})
	}
	if ctx.Err() == nil || len(slow.requests) > 0 {
		t.Errorf("the stream has %d events, and the error %v", len(slow.requests), ctx.Err())
	}
}

// manyDeployments returns a state in which each app has its own deployment, and the events that have begun them.
func manyDeployments(apps int) (state *job.State, events []job.Event) {
	var c job.Change
	for n := range apps {
		name := fmt.Sprint("app", n)
		d := job.Deployment{ID: "of-" + name, Phase: job.Running}
		c.Jobs = append(c.Jobs, &job.Job{Name: name, Deployment: d, Versions: []*job.Version{{Spec: job.Spec{Meta: map[string]string{job.AppKey: "{}"}}}}})
		c.Notes = map[string]string{abandonedNote: c.Notes[abandonedNote] + " old-" + name}
		events = append(events, job.Event{Job: name, Deployment: d})
	}
	return job.NewState().Apply(c), events
}

// It counts the allocations of the whole process, so it can't be parallel.
func TestEventsCostTheSameWithManyApps(t *testing.T) {
	bytesPerEvent := func(apps int) int {
		state, events := manyDeployments(apps)
		w := httptest.NewRecorder()
		out := &stream{server: &server{}, w: w, deployments: map[string]*deployment{}}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, e := range events {
			out.inTurn(func() { out.translate(state, e) })
		}
		runtime.ReadMemStats(&after)
		if got := strings.Count(w.Body.String(), "StartApplication"); got != 2*apps { // in the plan and in the current step
			t.Errorf("the events of %d apps have %d actions", apps, got)
		}
		return int(after.TotalAlloc-before.TotalAlloc) / apps
	}
	if few, many := bytesPerEvent(20), bytesPerEvent(400); many > 2*few {
		t.Errorf("an event takes %d bytes with 20 apps, and %d with 400", few, many)
	}
}

// A deployment stops counting toward a stream's memory when it ends, no matter how the stream learned of it.
func TestStreamsCountWhatTheyFollow(t *testing.T) {
	t.Parallel()
	early, _ := manyDeployments(1)
	state, events := manyDeployments(3)
	events = append(events, job.Event{Job: "purged", Deployment: job.Deployment{ID: "unknown", Phase: job.Running}})
	gate := admit.New(admit.Defaults())
	out := &stream{server: &server{}, ticket: ticketOf(t, gate)}
	followed := func() int { return int(gate.Stats().Bytes-admit.Overhead) / followedSize }
	out.start(early)
	for _, e := range events {
		out.translate(state, e)
	}
	most := followed()
	state = state.Apply(job.Change{Notes: map[string]string{abandonedNote: "of-app1"}})
	for _, e := range slices.Concat(events, events) {
		e.Deployment.Phase = job.Succeeded
		out.translate(state, e)
	}
	if most != len(events) || followed() != 0 {
		t.Errorf("the stream counted %d apps during the deployments, and %d after they ended", most, followed())
	}
}

// watchedWriter calls a function for each write.
type watchedWriter struct {
	http.ResponseWriter
	watch func()
}

func (w watchedWriter) Write(b []byte) (int, error) {
	w.watch()
	return len(b), nil
}

func TestStreamsTakeTurnsButNotWhileTheyWrite(t *testing.T) {
	t.Parallel()
	s, state := &server{}, []bool(nil)
	look := func() {
		free := s.translating.TryLock()
		if state = append(state, free); free {
			s.translating.Unlock()
		}
	}
	out := &stream{server: s, w: watchedWriter{watch: look}}
	out.inTurn(func() {
		out.add("deployment_info", time.Now(), object{})
		look()
	})
	if !slices.Equal(state, []bool{false, true}) {
		t.Errorf("whether other streams can work while one works, and while it writes: %v", state)
	}
}

// The event about a large deployment has hundreds of kilobytes, so it isn't enough to count events.
func TestBacklogIsLimitedInBytes(t *testing.T) {
	t.Parallel()
	slowCtx, endSlow := context.WithCancel(t.Context())
	defer endSlow()
	fastCtx, endFast := context.WithCancel(t.Context())
	defer endFast()
	s, gate := &server{}, admit.New(admit.Config{Memory: 8 << 20})
	slow := &stream{server: s, requests: make(chan event, backlog), ticket: ticketOf(t, gate), end: endSlow}
	fast := &stream{server: s, requests: make(chan event, backlog), ticket: ticketOf(t, gate), end: endFast, w: watchedWriter{watch: func() {}}}
	s.streams.Store(slow, nil)
	s.streams.Store(fast, nil)
	s.streams.Store(&stream{server: s, kinds: []string{"other"}, end: func() { t.Error("a stream was closed for events that it doesn't want") }}, nil)
	for range 9 {
		s.broadcast("deployment_failed", object{"plan": strings.Repeat("x", 1<<20)})
		if fastCtx.Err() != nil {
			t.Fatal("a stream that keeps up was closed")
		}
		fast.sendQueued(<-fast.requests)
	}
	if slowCtx.Err() == nil || len(slow.requests) > 0 {
		t.Errorf("the slow stream has %d events, and the error %v", len(slow.requests), slowCtx.Err())
	}
}

func ticketOf(t *testing.T, g *admit.Gate) *admit.Ticket {
	t.Helper()
	ticket, err := g.Admit(t.Context(), admit.Streams, "team", 0)
	if err != nil {
		t.Fatal(err)
	}
	ticket.Pause()
	return ticket
}
