// Package masterapi serves the master's operator API at /api/v1, and the older endpoints, such as /state, /frameworks and
// /teardown. Web interfaces, DNS services and scripts use them. Both are formats of the same calls; call.go lists them.
//
// It imports host/internal/master for the published state and the events.
package masterapi

import (
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/about"
	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/events"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	state "github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// Authentication realms. The names are Mesos's.
const (
	RealmRead  = "mesos-master-readonly"
	RealmWrite = "mesos-master-readwrite"
)

// Feed passes the changes of the state machine to subscribers.
type Feed = feed.Feed[state.State, state.Change]

// Config configures the endpoints.
type Config struct {
	Leadership endpoint.Leadership
	Control    *auth.Control
	// Calls reads the calls of clients.
	Calls *endpoint.Calls
	// Changes sends changes to the state machine.
	Changes *change.Sender
	// Feed has the changes of the state machine.
	Feed        *Feed
	Subscribers *events.Subscribers
	// About describes the daemon.
	About *about.Daemon
	// Cluster is the name of the cluster. It may be empty.
	Cluster string
}

// Endpoints serves the endpoints. It is safe for concurrent use.
type Endpoints struct {
	Config
	calls []call
	// planning has an element while a change with a plan is being made.
	planning chan struct{}
}

// New returns Endpoints.
func New(c Config) *Endpoints {
	e := &Endpoints{Config: c, planning: make(chan struct{}, 1)}
	e.calls = e.table()
	return e
}

// Routes returns the endpoints.
func (e *Endpoints) Routes() []endpoint.Route {
	routes := []endpoint.Route{
		{Path: "/redirect", Exact: true, Handler: endpoint.Redirect(e.Leadership)},
		{
			Path: "/api/v1", Methods: []string{http.MethodPost}, Realm: RealmWrite, Class: endpoint.ByType,
			Handler: endpoint.LeaderOnly(e.Leadership, e.operator),
		},
	}
	for _, c := range e.calls {
		switch {
		case c.method != "":
		case c.document != nil:
			routes = append(routes, endpoint.Route{
				Path: c.path, Realm: RealmRead, Handler: endpoint.LeaderOnly(e.Leadership, e.read(c)),
			})
		case c.form != nil:
			routes = append(routes, endpoint.Route{
				Path: c.path, Methods: []string{http.MethodPost}, Realm: RealmWrite,
				Handler: endpoint.LeaderOnly(e.Leadership, e.submit(c)),
			})
		}
	}
	return slices.Concat(routes, e.restRoutes(), e.fileRoutes(), unserved())
}

// unserved returns routes for endpoints of Mesos's master that this release doesn't have.
func unserved() []endpoint.Route {
	var routes []endpoint.Route
	for _, path := range []string{
		"/profiler/start", "/profiler/stop", "/memory-profiler",
	} {
		routes = append(routes, endpoint.Unserved(path, RealmWrite))
	}
	return routes
}

// operator answers a call of the operator API. It answers 501 to calls that aren't in the table.
func (e *Endpoints) operator(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	message := &master.Call{}
	done, err := e.Calls.Read(r, who, message)
	if err != nil {
		return err
	}
	defer done()
	c := e.find(message.GetType())
	if err := endpoint.Require(message, "type", c.needs); err != nil {
		return err
	}
	audit.NameAction(r.Context(), message.GetType().String())
	media, err := endpoint.AcceptMedia(r)
	if err != nil {
		return err
	}
	if err := endpoint.Enter(r.Context(), c.class()); err != nil {
		return err
	}
	response := &master.Response{Type: master.Response_Type(master.Response_Type_value[message.GetType().String()]).Enum()}
	switch {
	case c.fill != nil:
		if err := c.fill(r, who, response); err != nil {
			return err
		}
		return endpoint.Message(w, r, media, response)
	case c.write != nil:
		return c.write(w, r, who, message, media)
	case c.list != nil:
		return e.look(r, who, func(v *view.Viewer) error {
			return endpoint.Large(w, r, media, response, c.list(r.Context(), v), v.Err)
		})
	case c.stream != nil:
		done()
		proto.Reset(message) // the stream lasts long
		return c.stream(w, r, who, media)
	case c.change != nil:
		return e.carryOut(w, r, who, c, func(s *state.State) (*target, error) { return c.change(s, message) })
	}
	return endpoint.Errorf(http.StatusNotImplemented, "This release does not implement %s", message.GetType())
}

// look calls write with the current state as the caller may see it.
func (e *Endpoints) look(r *http.Request, who auth.Principal, write func(*view.Viewer) error) error {
	defer e.Feed.Keep(r.Context(), who.Name)()
	state, err := e.Changes.State()
	if err != nil {
		return err
	}
	v, err := view.New(r.Context(), e.Control, who, state)
	if err != nil {
		return endpoint.AccessError(err)
	}
	return write(v)
}

// read returns a handler that responds with a document about the state.
func (e *Endpoints) read(c call) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		params, err := endpoint.Params(r)
		if err != nil {
			return err
		}
		return e.look(r, who, func(v *view.Viewer) error {
			return endpoint.DocumentOrError(w, r, func(doc *document.Writer) error {
				c.document(r.Context(), doc, v, params)
				return v.Err()
			})
		})
	}
}
