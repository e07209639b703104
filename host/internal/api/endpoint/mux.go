package endpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
)

// Handler answers a request from the given principal. If it returns an error, the error becomes the response (see
// Fail), so a handler that fails must not have written anything.
type Handler func(w http.ResponseWriter, r *http.Request, who auth.Principal) error

// Route is an endpoint.
type Route struct {
	// Path is the path of the endpoint, such as "/api/v1/scheduler".
	Path string
	// Methods are the methods that the endpoint accepts. An empty list means all, as for most reads in Mesos.
	Methods []string
	// Realm is the authentication realm. If it is empty, the endpoint is open to everybody.
	Realm string
	// NoGuests requires credentials even if the realm is one of Mux.GuestRealms.
	NoGuests bool
	// Also is an optional authenticator for credentials that only this route accepts. It must return
	// auth.ErrNoCredentials for other kinds of credentials, and an *Error for wrong credentials.
	Also func(*http.Request) (auth.Principal, error)
	// Exact restricts the route to Path itself. By default, a route also gets the paths below Path, unless a longer route matches.
	Exact bool
	// Body says whether the body of a request may be a stream.
	Body Body
	// Class returns a request's class at the gate; see In and ByType. If Class is nil, the class is Reads for GET, HEAD
	// and routes without Methods, and Changes for the rest. A route without a Realm always uses the Strangers class.
	Class func(*http.Request) admit.Class
	// Apart is appended to the principal's name at the gate, so that this route's requests don't wait behind the principal's other requests.
	Apart string
	// Exempt lets requests bypass the gate. Use it if the handler is cheaper than a refusal, or passes the request to another Mux.
	Exempt  bool
	Handler Handler
}

// Mux routes requests as libprocess does. It picks the longest route that is a prefix of the path, comparing whole segments.
// It ignores trailing slashes and unknown segments at the end. It also skips a leading server name, as in /master/state.
//
// Requests pass through the gate. A handler finds the request's ticket with admit.From.
type Mux struct {
	// Gate admits requests; nil admits all. Set it before the Mux serves requests.
	Gate *admit.Gate
	// GuestRealms are the realms in which clients without credentials act as auth.GuestName. Set it before the Mux serves requests.
	GuestRealms []string
	// Audit records the refusals that handlers don't record themselves. It may be nil. Set it before the Mux serves requests.
	Audit *auth.Auditor

	aliases []string
	auth    auth.Authenticator
	routes  map[string]Route
	longest int // the length of the longest path in routes
}

// NewMux returns an empty Mux that authenticates requests with auth. The aliases are the server's names, such as
// "master" or "slave(1)".
func NewMux(auth auth.Authenticator, aliases ...string) *Mux {
	return &Mux{aliases: aliases, auth: auth, routes: map[string]Route{}}
}

// Handle adds routes. It panics if a path is invalid or already has a route, since that is a bug.
func (m *Mux) Handle(routes ...Route) {
	for _, r := range routes {
		if _, taken := m.routes[r.Path]; taken || !strings.HasPrefix(r.Path, "/") {
			panic(fmt.Sprintf("endpoint: bad or repeated path %q", r.Path))
		}
		m.routes[r.Path], m.longest = r, max(m.longest, len(r.Path))
	}
}

// Paths returns the registered paths, sorted.
func (m *Mux) Paths() []string { return slices.Sorted(maps.Keys(m.routes)) }

// daemonHeader is a response header that names the daemon: master or slave(1). It lets a client notice that it has the
// wrong address, since masters and agents answer some of the same calls.
const daemonHeader = "Mezzo-Daemon"

// ServeHTTP implements http.Handler.
func (m *Mux) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if len(m.aliases) > 0 {
		w.Header().Set(daemonHeader, m.aliases[0])
	}
	w.Header().Set("X-Frame-Options", "DENY")
	if err := m.serve(w, r); err != nil {
		if r.Header.Get("Expect") != "" { // otherwise, net/http waits for a body that the client hasn't been asked to send
			w.Header().Set("Connection", "close")
		}
		Fail(w, explainCancel(r.Context(), err))
	}
}

// statusHungUp is nginx's status for a request whose client has hung up. Using 500 would let any client set off server error alerts.
const statusHungUp = 499

// explainCancel replaces context.Canceled with the reason why the request's context has ended. It returns other errors as they are.
func explainCancel(ctx context.Context, err error) error {
	switch cause := context.Cause(ctx); {
	case cause == nil || !errors.Is(err, context.Canceled):
		return err
	case errors.Is(cause, context.Canceled):
		return Errorf(statusHungUp, "The client closed its side of the connection before the response was ready")
	default:
		return cause
	}
}

// serve answers a request. It closes an unauthenticated client's connection after each request, so that such clients
// can't hold idle connections.
func (m *Mux) serve(w http.ResponseWriter, r *http.Request) (err error) {
	r = server.AllowHalfClose(r, m.isPlain)
	route, who, err := m.identify(w, r)
	if err != nil || route.Realm == "" {
		w.Header().Set("Connection", "close")
	}
	switch {
	case err != nil:
		return err
	case route.Exempt:
		return route.Handler(w, r, who)
	}
	ctx, stop := whileValid(r.Context(), who)
	defer stop()
	if m.Audit != nil && route.Realm != "" { // skip open routes, or anybody could fill the audit log
		ctx = audit.Follow(ctx)
		defer func() { m.Audit.Conclude(ctx, r, who, forbiddenText(err)) }()
	}
	ticket, err := m.admit(ctx, r, &route, who)
	if err != nil {
		return err
	}
	return server.Run(w, r, ticket, func(gated http.ResponseWriter, r *http.Request) error {
		if route.Realm != "" {
			defer route.Body.admit(w, r)()
		}
		return route.Handler(gated, r, who)
	})
}

func forbiddenText(err error) string {
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusForbidden {
		return e.Text
	}
	return ""
}

// isPlain tells AllowHalfClose whether a request is known not to be a stream. It assumes so if the route has no Class function.
func (m *Mux) isPlain(r *http.Request) bool {
	route, _ := m.find(r.URL.Path)
	return route.Class == nil
}

func (m *Mux) identify(w http.ResponseWriter, r *http.Request) (route Route, who auth.Principal, err error) {
	route, ok := m.find(r.URL.Path)
	switch {
	case !ok:
		return route, who, NotFound()
	case len(route.Methods) > 0 && !slices.Contains(route.Methods, r.Method):
		return route, who, methodNotAllowed(route.Methods, r.Method)
	case route.Realm == "":
		return route, auth.Anonymous, nil
	case origin.Foreign(w, r):
		return route, who, Errorf(http.StatusForbidden, origin.Refusal)
	}
	stranger, err := m.Gate.Admit(r.Context(), admit.Strangers, server.Address(r.RemoteAddr), 0) // the caller isn't authenticated yet
	if err != nil {
		return route, who, err
	}
	defer stranger.Done()
	who, err = m.authenticate(r.WithContext(stranger.Context()), route)
	return route, who, server.RefusalOr(stranger.Context(), err)
}

// admit waits until a request may run. All callers without a name count as one principal.
func (m *Mux) admit(ctx context.Context, r *http.Request, route *Route, who auth.Principal) (*admit.Ticket, error) {
	if route.Realm == "" {
		return m.Gate.Admit(ctx, admit.Strangers, server.Address(r.RemoteAddr), 0)
	}
	if route.Body.IsStream(r) {
		return m.Gate.Admit(ctx, route.class(r), who.Name+route.Apart, 0)
	}
	if err := findLength(r); err != nil {
		return nil, err
	}
	return m.Gate.Admit(ctx, route.class(r), who.Name+route.Apart, bodyCost(r))
}

func (m *Mux) authenticate(r *http.Request, route Route) (auth.Principal, error) {
	if route.Also != nil {
		if who, err := route.Also(r); !errors.Is(err, auth.ErrNoCredentials) {
			return who, err
		}
	}
	who, err := m.auth.Authenticate(r)
	// Credentials of an unsupported kind count as wrong, not missing.
	missing := errors.Is(err, auth.ErrNoCredentials) && r.Header.Get("Authorization") == ""
	if missing && !route.NoGuests && slices.Contains(m.GuestRealms, route.Realm) {
		return auth.Principal{Name: auth.GuestName}, nil
	}
	if err != nil {
		return who, Unauthorized(r, m.auth.Challenge(route.Realm), err)
	}
	return who, nil
}

func (m *Mux) find(path string) (Route, bool) {
	path = m.trimAlias(path)
	path = path[:min(len(path), m.longest+1)] // no route is longer, and looking up all prefixes would take quadratic time
	for tail := false; path != ""; tail = true {
		if r, ok := m.routes[path]; ok {
			return r, !(tail && r.Exact)
		}
		path = path[:strings.LastIndexByte(path, '/')]
		for strings.HasSuffix(path, "/") {
			path = path[:len(path)-1]
		}
	}
	return Route{}, false
}

// trimAlias removes trailing slashes, and a first segment that is one of the server's names.
func (m *Mux) trimAlias(path string) string {
	if path == "" || path[0] != '/' {
		return ""
	}
	if path != "/" {
		path = strings.TrimRight(path, "/")
	}
	for _, a := range m.aliases {
		if rest, ok := strings.CutPrefix(path, "/"+a); ok && strings.HasPrefix(rest, "/") {
			return rest
		}
	}
	return path
}

func methodNotAllowed(allowed []string, got string) *Error {
	quoted := make([]string, len(allowed))
	for i, a := range allowed {
		quoted[i] = "'" + a + "'"
	}
	e := Errorf(http.StatusMethodNotAllowed, "405 Method Not Allowed. Expecting one of { %s }, but received '%s'.",
		strings.Join(quoted, ", "), got)
	e.Header = http.Header{"Allow": {strings.Join(allowed, ", ")}}
	return e
}
