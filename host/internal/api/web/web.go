// Package web serves the master's web UI. The client is in static/, and builds on the files in internal/server/webui. A page
// subscribes to views at /ui/live, such as one page of a table. The server then sends the parts of a view whenever they change.
// For everything else, the page uses the same endpoints as the command line.
//
// A component calls useLive('tasks', { state: 'failed' }) to watch one of the views in view.go. A change reaches it in four steps:
//
//  1. Ten times a second, census.Index takes the master's changes, and decodes each task once.
//  2. A census.Sight selects what viewers may see, and keeps sums and sorted lists. Viewers with the same permissions share one.
//  3. Each view is rendered once for all its viewers. A slow view is rendered less often.
//  4. /ui/live sends the parts that have changed, as server-sent events. It isn't a stable API.
//
// To add a page, add a view and a module in static/pages. Then list the page in app.js, in webui's menu.js, and in the tour method
// in test/web/scene_test.go. To add a button, add an Action that calls the API, and a case in questionOf.
// The client uses Preact, htm and xterm.js. To upgrade one of them, run "npm install --save-exact" in test/web, and then
// scripts/web-libraries. "make web" tests all pages in Chromium. "make screenshots" takes the pictures for the docs.
// With ALL=FOLDER, it captures every page in three sizes and in dark mode.
//
// It imports host/internal/api/web/census for what viewers may see, and host/internal/api/endpoint and events for its routes.
package web

import (
	"context"
	"embed"
	"net/http"
	"sync/atomic"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/api/web/census"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/webui"
)

//go:embed static
var static embed.FS

// Config configures the UI. Its functions must be safe for concurrent use.
type Config struct {
	Feed       *feed.Feed[master.State, master.Change]
	Leadership endpoint.Leadership
	Control    *auth.Control
	// Audit provides the list of recently denied requests.
	Audit *auth.Auditor
	// Realm is the authentication realm for the UI's data. The static files are open to everybody.
	Realm string
	// Cluster is the name of the cluster. It may be empty.
	Cluster string
	// Masters returns the HTTP addresses of all masters, so that a page can fail over if its own master goes down.
	Masters func() []string
	// Agent sends a request to the agent with the given ID, on behalf of the given principal.
	Agent func(who auth.Principal, id string, r *http.Request) (*http.Response, error)
	// Schedulers lists the job schedulers. Transport connects to them, and Scheme is http or https.
	Schedulers *replica.Decoded[team.Schedulers]
	Transport  http.RoundTripper
	Scheme     string
}

// UI is the web UI. It is safe for concurrent use.
type UI struct {
	Config
	index  *census.Index
	kinds  map[string]kind
	shared sharedViews
	limits limits
	demand demand
	// scheduler is the index of the job scheduler in use, modulo the number of schedulers. It's incremented when that scheduler fails.
	scheduler atomic.Uint32
}

// New returns a UI. It shows no data until you call Run.
func New(c Config) *UI {
	u := &UI{Config: c, index: census.NewIndex(c.Control), demand: demand{wanted: make(chan struct{}, 1)}}
	u.kinds = u.table()
	return u
}

// Run keeps the index up to date while pages are open, until ctx ends.
func (u *UI) Run(ctx context.Context) {
	u.demand.run(ctx, func(ctx context.Context) { u.index.Run(ctx, u.Feed) })
}

// Routes returns the endpoints.
func (u *UI) Routes() []endpoint.Route {
	get, c := []string{http.MethodGet, http.MethodHead}, webui.New(static)
	page := func(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
		c.ServePage(w, u.Masters()...)
		return nil
	}
	file := func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
		if !c.ServeFile(w, r.URL.Path, r.Header.Get("Accept-Encoding") != "" && endpoint.Accepts(r.Header, "Accept-Encoding", "gzip")) {
			return endpoint.NotFound()
		}
		return nil
	}
	return []endpoint.Route{
		{Path: "/", Exact: true, Methods: get, Handler: u.atLeader(page)},
		{Path: webui.StaticPath, Methods: get, Handler: file},
		{Path: "/ui/live", Exact: true, Methods: get[:1], Realm: u.Realm, NoGuests: true, Class: endpoint.In(admit.Streams), Handler: u.live},
		{Path: "/ui/input", Exact: true, Methods: get[:1], Realm: u.Realm, NoGuests: true, Class: endpoint.In(admit.Streams), Handler: u.input},
		{Path: "/ui/jobs", Methods: []string{http.MethodGet, http.MethodPost}, Realm: u.Realm, NoGuests: true, Class: endpoint.In(admit.Streams), Handler: u.jobs},
	}
}

// atLeader redirects to the leader. If this master is the leader, or there's no leader yet, it calls next.
func (u *UI) atLeader(next endpoint.Handler) endpoint.Handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
		if u.otherLeader() != "" {
			return endpoint.LeaderOnly(u.Leadership, next)(w, r, who)
		}
		return next(w, r, who)
	}
}

func (u *UI) otherLeader() string {
	if l := u.Leadership.Leader(); !l.Self {
		return l.Address
	}
	return ""
}
