package marathon

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// keepAlive is the time between the comments that keep proxies from closing an idle stream.
	keepAlive = 15 * time.Second
	// backlog is how many events about requests a client can be behind.
	backlog = 256
	// followedSize is about how many bytes a stream needs for each app of an unfinished deployment.
	followedSize = 256
)

// event is a server-sent event.
type event struct {
	kind, text string
	// about names the jobs and groups that an event about a request shows. A client gets it only if it may view them all.
	about []string
}

// eventStream is the answer of the route for /v2/events, whose response has no end.
type eventStream struct{}

func (c *call) getEvents() (any, error) {
	if c.request.URL.Path != "/v2/events" { // the gate doesn't take other spellings for a stream
		return nil, refuse(http.StatusNotFound, "the path of the event stream is /v2/events")
	}
	return eventStream{}, nil
}

func newEvent(kind string, at time.Time, fields object) event {
	fields["eventType"], fields["timestamp"] = kind, stamp(at)
	data, _ := json.Marshal(fields) // only plain values
	return event{kind: kind, text: fmt.Sprintf("event: %s\ndata: %s\n\n", kind, data)}
}

// stream is a client of /v2/events.
type stream struct {
	server   *server
	w        http.ResponseWriter
	kinds    []string // empty for all
	requests chan event
	ticket   *admit.Ticket // holds the events in requests, and the deployments
	end      context.CancelFunc
	// watch has the jobs that are hidden from the client.
	watch access.Watch
	// deployments has those whose end the client hasn't been told.
	deployments map[string]*deployment
	// unsent has the events from the current turn.
	unsent []event
}

// overview has the deployments of a state. Nobody may change them.
type overview struct {
	of          weak.Pointer[job.State]
	deployments map[string]*deployment
}

// sharedDeployments is like deploymentsIn, but reads a state only once for all streams and events. The caller must hold translating.
func (s *server) sharedDeployments(state *job.State) map[string]*deployment {
	if s.overview.of.Value() != state {
		s.overview = overview{weak.Make(state), s.deploymentsIn(state)}
	}
	return s.overview.deployments
}

// inTurn does work while no other stream of the team does. It sends the events afterwards, so that a slow client holds up nobody.
func (s *stream) inTurn(work func()) {
	func() {
		s.server.translating.Lock()
		defer s.server.translating.Unlock()
		work()
	}()
	for _, e := range s.unsent {
		s.send(e)
	}
	s.unsent = nil
}

// sendQueued sends an event that was taken from requests.
func (s *stream) sendQueued(e event) {
	_ = s.ticket.Hold(-int64(len(e.text))) // a refusal ends the stream
	if !slices.ContainsFunc(e.about, s.watch.Hides) {
		s.send(e)
	}
}

// follow charges the stream for more apps in its deployments, or for fewer.
func (s *stream) follow(apps int) {
	_ = s.ticket.Hold(followedSize * int64(apps)) // a refusal ends the stream
}

func (s *stream) add(kind string, at time.Time, fields object) {
	if s.wants(kind) {
		s.unsent = append(s.unsent, newEvent(kind, at, fields))
	}
}

// wants reports whether the client has asked for a kind of event.
func (s *stream) wants(kind string) bool { return len(s.kinds) == 0 || slices.Contains(s.kinds, kind) }

// broadcast sends an event about a request to all clients, and hangs up on those that are too slow.
func (s *server) broadcast(kind string, fields object, about ...string) {
	e := newEvent(kind, time.Now(), fields)
	e.about = about
	for key := range s.streams.Range {
		if to, _ := key.(*stream); to.wants(kind) && !to.queue(e) {
			s.streams.Delete(to)
			to.hangUp()
		}
	}
}

// queue adds an event to the backlog, and reports whether there was room.
func (s *stream) queue(e event) bool {
	if s.ticket.Hold(int64(len(e.text))) != nil {
		return false
	}
	select {
	case s.requests <- e:
		return true
	default:
		return false
	}
}

// hangUp ends a stream and drops its events at once, because its handler can be stuck in a write.
func (s *stream) hangUp() {
	s.end()
	for {
		select {
		case <-s.requests:
		default:
			return
		}
	}
}

func (s *server) serveEvents(w http.ResponseWriter, r *http.Request) {
	ctx, end := context.WithCancel(r.Context())
	defer end()
	team := access.From(ctx)
	changes := team.Events(ctx)
	out := &stream{server: s, w: w, kinds: r.URL.Query()["event_type"], requests: make(chan event, backlog), ticket: admit.From(ctx), end: end}
	state, err := team.Follow(ctx, &out.watch)
	if err != nil {
		refused := refusalOf(err)
		respond(w, refused.status, refused)
		return
	}
	out.inTurn(func() { out.start(state) })
	s.streams.Store(out, nil)
	defer s.streams.Delete(out)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	out.send(newEvent("event_stream_attached", time.Now(), object{"remoteAddress": host}))
	out.run(ctx, team, changes)
}

// run sends events until the client is gone, or the policies can't say what it may see.
func (s *stream) run(ctx context.Context, team *access.Team, changes <-chan *job.Event) {
	for idle := time.Tick(keepAlive); len(changes) > 0 || http.NewResponseController(s.w).Flush() == nil; {
		select {
		case <-idle:
			s.send(event{text: ":\n"})
		case e := <-s.requests:
			if _, err := team.Follow(ctx, &s.watch, e.about...); err != nil {
				return
			}
			s.sendQueued(e)
		case e, more := <-changes:
			if !more {
				return
			}
			state, err := team.Follow(ctx, &s.watch, e.Job)
			if err != nil {
				return
			}
			s.inTurn(func() { s.translate(state, *e) })
		}
	}
}

// start begins to track the deployments that are in progress.
func (s *stream) start(state *job.State) {
	s.deployments = map[string]*deployment{}
	for id, d := range underWay(s.server.sharedDeployments(state)) {
		if d = d.without(s.watch.Hides); len(d.open) > 0 {
			s.deployments[id] = d
			s.follow(d.size())
		}
	}
}

// awaits reports whether an event ends a job's part in a deployment that the client knows about. It gets that even if the job is hidden by
// now, as one can be that is purged.
func (s *stream) awaits(e job.Event) bool {
	d := s.deployments[e.Deployment.ID]
	return d != nil && e.Instance == nil && !e.Deployment.Phase.Active() && slices.Contains(d.open, e.Job)
}

func (s *stream) send(e event) {
	if e.kind != "" && !s.wants(e.kind) {
		return
	}
	if _, err := io.WriteString(s.w, e.text); err != nil {
		s.end()
	}
}

// translate adds Marathon's events for one of the scheduler's. The state may be newer, so the job may be gone.
func (s *stream) translate(state *job.State, e job.Event) {
	j := state.Job(e.Job)
	switch {
	case j != nil && !isApp(j), s.watch.Hides(e.Job) && !s.awaits(e):
	case e.Instance != nil:
		s.taskChanged(j, e)
	case s.server.abandoned(state, e.Deployment.ID):
		s.forget(e.Deployment.ID)
	case e.Deployment.Phase.Active():
		s.began(state, e)
	default:
		if e.Deployment.Phase == job.Succeeded && (j == nil || j.Stopped && j.Deployment.ID == e.Deployment.ID) {
			s.add("app_terminated_event", e.Time, object{"appId": "/" + e.Job})
		}
		s.ended(e)
	}
}

func (s *stream) taskChanged(j *job.Job, e job.Event) {
	t, before := taskOf(j, e.Instance), cmp.Or(e.Before, &job.Instance{})
	if len(e.Instance.Containers) > 0 {
		s.podChanged(t, before, e)
	} else if t.State != stateOf(before) {
		s.add("status_update_event", e.Time, object{
			"appId": t.AppID, "taskId": t.ID, "slaveId": t.SlaveID, "taskStatus": t.State, "message": e.Instance.Message,
			"host": t.Host, "ipAddresses": t.IPAddresses, "ports": t.Ports, "version": t.Version,
		})
	}
	if alive := isHealthy(e.Instance); len(t.HealthCheckResults) > 0 && alive != isHealthy(before) {
		s.add("health_status_changed_event", e.Time, object{
			"appId": t.AppID, "taskId": t.ID, "instanceId": t.ID, "version": t.Version, "alive": alive,
		})
	}
}

// began notes that a job takes part in a deployment. All its jobs do so before the first one is done.
func (s *stream) began(state *job.State, e job.Event) {
	id := e.Deployment.ID
	d := s.deployments[id]
	if d == nil {
		d = cmp.Or(s.server.sharedDeployments(state)[id], &deployment{id: id, version: stamp(e.Time)}).without(s.watch.Hides)
		s.deployments[id] = d
		s.add("deployment_info", e.Time, d.event())
		s.follow(d.size())
	}
	before := d.size()
	d.setOpen(e.Job, true)
	s.follow(d.size() - before)
}

func (s *stream) forget(id string) {
	if d := s.deployments[id]; d != nil {
		s.follow(-d.size())
		delete(s.deployments, id)
	}
}

// ended notes that a job's part in a deployment is over.
func (s *stream) ended(e job.Event) {
	d := s.deployments[e.Deployment.ID]
	if d == nil {
		return
	}
	if d.setOpen(e.Job, false); len(d.open) == 0 {
		s.forget(d.id)
	}
	switch {
	case d.failed:
	case e.Deployment.Phase != job.Succeeded:
		d.failed = true
		s.add("deployment_failed", e.Time, d.event())
	case len(d.open) == 0:
		s.add("deployment_step_success", e.Time, d.event())
		s.add("deployment_success", e.Time, d.event())
	}
}
