package web

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// heartbeat is the longest pause in a stream. Pages take a longer one for a lost connection.
	heartbeat = 5 * time.Second
	// writeTimeout is how long a page may take to read an update of its views.
	writeTimeout = 20 * time.Second
	// recheck is how often a viewer's permissions are checked if the policies don't change.
	recheck = 2 * time.Second
)

// stream sends views to a page as server-sent events. Nothing is queued: a page that reads slowly skips frames.
type stream struct {
	*UI
	w         http.ResponseWriter
	who       auth.Principal
	principal string // all that policies know about who
	slots     []*slot

	sight      *census.Sight
	refusal    *frame // why there is no sight
	generation uint64 // of the policies
	checked    time.Time
	written    time.Time
}

// slot is one of a stream's views.
type slot struct {
	address string
	kind    kind
	params  url.Values
	view    *sharedView
	sent    *frame // booked on the request's ticket
}

// live answers /ui/live. Each parameter `view` is the address of a view, such as tasks?state=failed.
func (u *UI) live(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	slots, err := u.parse(r.URL.Query()["view"])
	if err != nil {
		return err
	}
	admit.From(r.Context()).Pause()
	next := u.index.Next()
	defer u.demand.watch()()
	if u.index.Latest() == nil && u.otherLeader() == "" { // the index may be starting
		select {
		case <-next:
		case <-r.Context().Done():
			return r.Context().Err()
		}
	}
	if u.index.Latest() == nil && u.otherLeader() == "" {
		return endpoint.Unavailable(time.Second, "No leader elected")
	}
	if err := u.limits.enter(who, slots); err != nil {
		return err
	}
	defer func() {
		u.limits.leave(who, slots)
		for _, s := range slots {
			u.shared.leave(s.view)
		}
	}()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	s := &stream{UI: u, w: w, who: who, principal: fmt.Sprintf("%q %q %q", who.Name, who.Groups, who.Claims), slots: slots}
	s.run(r.Context())
	return nil
}

func (u *UI) parse(addresses []string) ([]*slot, error) {
	if len(addresses) == 0 || len(addresses) > maxSlots {
		return nil, endpoint.BadRequest("the query must have 1 to %d parameters named `view`", maxSlots)
	}
	var slots []*slot
	for _, address := range addresses {
		name, query, _ := strings.Cut(address, "?")
		if strings.Count(query, "&") >= maxParams {
			return nil, endpoint.BadRequest("a view can have up to %d parameters", maxParams)
		}
		params, err := url.ParseQuery(query)
		k, known := u.kinds[name]
		if err != nil || !known {
			return nil, endpoint.BadRequest("there is no view %q", census.Short(address))
		}
		params.Set("q", census.Short(params.Get("q")))
		slots = append(slots, &slot{address: address, kind: k, params: params})
	}
	return slots, nil
}

// run returns when the page is gone, or when this master is no longer the leader.
func (s *stream) run(ctx context.Context) {
	for ctx.Err() == nil {
		next, c := s.index.Next(), s.index.Latest()
		if c == nil {
			if leader := s.otherLeader(); leader != "" {
				_ = s.send(event{`"leader":`, [][]byte{appendText(nil, leader)}}) // the stream ends anyway
			}
			return
		}
		if s.update(ctx, c) != nil {
			return
		}
		select {
		case <-ctx.Done():
		case <-next:
		}
	}
}

// update sends what has changed. It's a read until it writes. Until it returns, c and the page's views keep old tasks in memory.
func (s *stream) update(ctx context.Context, c *census.Census) error {
	defer s.Feed.Keep(ctx, s.who.Name)()
	ticket := admit.From(ctx)
	if err := ticket.Resume(admit.Reads); err != nil {
		return err
	}
	s.checkPermissions(ctx)
	var all []event
	for i, one := range s.slots {
		old, f := one.sent, s.latest(ctx, one, c)
		if f != old {
			one.sent = f
			_ = ticket.Hold(f.size() - old.size()) // if that's too much, ctx ends
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if field := f.since(old); len(field) > 0 {
			all = append(all, event{`"view":` + strconv.Itoa(i) + ",", field})
		}
	}
	ticket.Pause()
	switch {
	case len(all) > 0:
		return s.send(all...)
	case time.Since(s.written) >= heartbeat:
		return s.send(event{})
	}
	return nil
}

func (s *stream) checkPermissions(ctx context.Context) {
	generation := s.Control.Generation()
	if generation == s.generation && time.Since(s.checked) < recheck && (s.sight == nil || !s.sight.Behind()) {
		return
	}
	var err error
	if s.sight, err = s.index.Sight(ctx, s.who); err != nil {
		s.refusal = failed(err)
	}
	s.generation, s.checked = generation, time.Now()
}

// latest returns the latest frame of a slot. If the viewer's permissions have changed, it moves the slot to another view.
func (s *stream) latest(ctx context.Context, one *slot, c *census.Census) *frame {
	key := viewKey{address: one.address, sight: s.sight}
	if one.kind.ask != nil {
		key = viewKey{address: one.address, principal: s.principal, generation: s.generation}
	} else if s.sight == nil {
		return s.refusal
	}
	if one.view == nil || one.view.key != key {
		s.shared.leave(one.view)
		one.view = s.shared.watch(key, one.kind, one.params)
	}
	return one.view.latest(ctx, s.who, c)
}

// event has the fields of a JSON object, in pieces.
type event struct {
	start string
	rest  [][]byte
}

// send writes events.
func (s *stream) send(all ...event) error {
	control := http.NewResponseController(s.w)
	s.written = time.Now()
	_ = control.SetWriteDeadline(s.written.Add(writeTimeout))
	for _, e := range all { // if a write fails, so does the flush
		_, _ = io.WriteString(s.w, "data: {"+e.start)
		for _, piece := range e.rest {
			_, _ = s.w.Write(piece)
		}
		_, _ = io.WriteString(s.w, "}\n\n")
	}
	return control.Flush()
}
