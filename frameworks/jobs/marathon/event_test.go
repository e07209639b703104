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

// A team can leave one app of each large deployment unfinished, and deploy the others again.
func TestStreamsFollowOnlySoManyApps(t *testing.T) {
	t.Parallel()
	const apps = 1000
	ctx, end := context.WithCancel(t.Context())
	defer end()
	out := &stream{server: &server{}, w: httptest.NewRecorder(), deployments: map[string]*deployment{}, end: end}
	for round := 1; round <= maxFollowed/apps+1; round++ {
		var c job.Change
		d := job.Deployment{ID: fmt.Sprint(round), Phase: job.Running}
		for n := range apps {
			c.Jobs = append(c.Jobs, &job.Job{Name: fmt.Sprint(n), Deployment: d, Versions: []*job.Version{{Spec: job.Spec{Meta: map[string]string{job.AppKey: "{}"}}}}})
		}
		out.inTurn(func() { out.translate(job.NewState().Apply(c), job.Event{Job: "0", Deployment: d}) })
		if round <= 2 && ctx.Err() != nil {
			t.Fatalf("the stream was closed after %d deployments", round)
		}
	}
	if ctx.Err() == nil {
		t.Errorf("the stream follows %d deployments", len(out.deployments))
	}
}

// A deployment stops counting toward a stream's limit when it ends, no matter how the stream learned of it.
func TestStreamsCountWhatTheyFollow(t *testing.T) {
	t.Parallel()
	early, _ := manyDeployments(1)
	state, events := manyDeployments(3)
	events = append(events, job.Event{Job: "purged", Deployment: job.Deployment{ID: "unknown", Phase: job.Running}})
	out := &stream{server: &server{}}
	out.start(early)
	for _, e := range events {
		out.translate(state, e)
	}
	most := out.followed
	state = state.Apply(job.Change{Notes: map[string]string{abandonedNote: "of-app1"}})
	for _, e := range slices.Concat(events, events) {
		e.Deployment.Phase = job.Succeeded
		out.translate(state, e)
	}
	if most != len(events) || out.followed != 0 {
		t.Errorf("the stream counted %d apps during the deployments, and %d after they ended", most, out.followed)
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
	s := &server{}
	slow := &stream{server: s, requests: make(chan event, backlog), end: endSlow}
	fast := &stream{server: s, requests: make(chan event, backlog), end: endFast, w: watchedWriter{watch: func() {}}}
	s.streams.Store(slow, nil)
	s.streams.Store(fast, nil)
	s.streams.Store(&stream{server: s, kinds: []string{"other"}, end: func() { t.Error("a stream was closed for events that it doesn't want") }}, nil)
	for range maxBacklog>>20 + 1 {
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

// Each stream makes its own copy of an event, and needs it until the client has read it.
func TestStreamsShareALimitOnUnsentEvents(t *testing.T) {
	t.Parallel()
	s, ended, written := &server{}, 0, 0
	send := func(letter string, duringWrite func()) {
		out := &stream{server: s, end: func() { ended++ }, w: watchedWriter{watch: func() { written++; duringWrite() }}}
		out.inTurn(func() { out.unsent = []event{{text: letter}, {text: strings.Repeat(letter, maxUnsent/2+1)}} })
	}
	expect := func(when string, streams, closed int) {
		if written != 2*streams || ended != closed || s.unsent.size != 0 {
			t.Errorf("%s, %d events were written, %d streams were closed, and %d bytes still count", when, written, ended, s.unsent.size)
		}
		written, ended = 0, 0
	}
	send("a", func() {
		if written == 1 {
			send("b", func() {})
		}
	})
	expect("with room for one stream's events", 1, 1)
	send("b", func() {})
	expect("after the client has read them", 1, 0)
	send("a", func() {
		if written == 1 {
			send("a", func() {})
		}
	})
	expect("with the same events in both streams", 2, 0)
}

// It measures the heap, so it can't be parallel.
func TestStreamsKeepTheSameEventOnlyOnce(t *testing.T) {
	const size = 350 << 10
	s, streams := &server{}, 0
	var before, after runtime.MemStats
	var send func()
	send = func() {
		if streams++; streams > maxStreams {
			runtime.GC()
			runtime.ReadMemStats(&after)
			return
		}
		out := &stream{server: s, end: func() { t.Fatal("a stream was closed") }, w: stuckWriter{during: send}}
		out.inTurn(func() { out.unsent = []event{{text: strings.Repeat("x", size)}} })
	}
	runtime.GC()
	runtime.ReadMemStats(&before)
	if send(); after.HeapAlloc > before.HeapAlloc+4*size {
		t.Errorf("%d streams keep %d bytes", maxStreams, after.HeapAlloc-before.HeapAlloc)
	}
}

// stuckWriter keeps a text in memory while it calls a function.
type stuckWriter struct {
	http.ResponseWriter
	during func()
}

func (w stuckWriter) WriteString(text string) (int, error) {
	w.during()
	runtime.KeepAlive(text)
	return len(text), nil
}
