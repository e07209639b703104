// Package api is the scheduler's HTTP API, and a client for it. It decides who may use which team. What a team's tasks may do is
// up to the master.
package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/internal/server/password"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	teamHeader      = "Mezzo-Team"
	forwardedHeader = "Mezzo-Forwarded"
	endpointsPath   = "/v1/endpoints/"
	maxBody         = 4 << 20
	// maxValues limits a body's commas, and also its objects and lists. Three bytes of JSON can become hundreds in memory.
	maxValues = 30_000
)

// Team is a team, and who may use it.
type Team struct {
	*scheduler.Team

	// Members may do everything, like the team's own principal. Balancers may only get endpoints.
	Members, Balancers []string
	Directory          *discovery.Directory
	// Routes gets the requests of those who are admitted. Other APIs can be added.
	Routes http.ServeMux
}

// admits reports whether somebody is a member. Anonymous clients never get the rights of a principal.
func (t *Team) admits(who identity) bool { return who.Principal == t.Principal || who.in(t.Members) }

// Server has the settings of the API.
type Server struct {
	Teams []*Team
	Store *store.Store
	// Admins are members of all teams, and may take backups.
	Admins []string
	// Monitors may read all metrics.
	Monitors []string
	// Metrics has those that concern all teams, which only admins and monitors get. It can be nil.
	Metrics *prometheus.Registry
	// Masters must have no credentials of its own.
	Masters *leader.Client
	// Peers connects to other schedulers.
	Peers http.RoundTripper
	// Insecure admits anonymous clients from other machines.
	Insecure bool
	// Gate admits the requests. Without one, there are no limits.
	Gate *admit.Gate
	// Audit records changes and backups.
	Audit *audit.Auditor

	identities  *lru.Cache[[sha256.Size]byte, identity]
	remembering sync.Mutex // held while adding to identities
	passwords   *password.Guard
	rechecking  turn.Lines   // by principal
	outages     atomic.Int64 // how many rechecks have found that no master answers
}

// Handler returns the API. Call it once.
func (s *Server) Handler() http.Handler {
	s.identities, _ = lru.New[[sha256.Size]byte, identity](maxIdentities) // the size is valid
	s.passwords = password.NewGuard(maxIdentities)
	for _, t := range s.Teams {
		t.addRoutes()
	}
	mux := http.NewServeMux()
	mux.Handle("GET /health", handler(s.health))
	mux.Handle("GET /metrics", handler(s.serveMetrics))
	mux.Handle("GET /v1/members", s.forAdmins(func(w http.ResponseWriter, r *http.Request) error { return reply(w, s.Store.Members(r.Context()), nil) }))
	mux.Handle("GET /v1/backup", s.forAdmins(s.onLeader(s.backup)))
	mux.Handle("GET /v1/teams", handler(s.listTeams))
	mux.Handle(sessionPath, s.forStrangers(s.signIn))
	mux.Handle("/", handler(s.serveTeam))
	s.addPages(mux)
	return limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin.Foreign(w, r) && !isEntrance(r) {
			http.Error(w, origin.Refusal, http.StatusForbidden)
			return
		}
		// Scripts for Marathon put IDs with a leading slash behind /v2/apps/, and don't follow the redirect that mux would send.
		if strings.HasPrefix(r.URL.Path, "/v2/") {
			r.URL.Path = strings.ReplaceAll(r.URL.Path, "//", "/")
		}
		useSession(r)
		mux.ServeHTTP(w, r)
	}))
}

func (s *Server) health(w http.ResponseWriter, _ *http.Request) error {
	api, self := s.Store.Leader()
	if api == "" || !s.Store.CaughtUp() {
		return errNoLeader
	}
	return reply(w, map[string]bool{"leader": self}, nil)
}

func (s *Server) backup(w http.ResponseWriter, r *http.Request) error {
	Audit(r.Context(), "BACKUP", "all teams")
	return s.Store.Backup(w)
}

func (s *Server) forAdmins(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		who, err := s.authenticate(r)
		if err != nil {
			return err
		}
		open := who.Principal == "" && !slices.ContainsFunc(s.Teams, func(t *Team) bool { return !t.admits(who) })
		if !open && !who.in(s.Admins) {
			return s.deny(r, who, refusal{http.StatusForbidden, "only the admins in the scheduler's configuration may do this"})
		}
		return s.admitted(admins, next)(w, s.from(r, who, ""))
	}
}

// teamOf returns the team that a request names, or else its sender's own. It doesn't guess among several: the wrong team's members could
// read the sender's jobs and secrets, and whoever manages a team's group can add the sender to it.
func (s *Server) teamOf(r *http.Request, who identity, endpoints bool) (*Team, error) {
	name := cmp.Or(r.Header.Get(teamHeader), r.URL.Query().Get("team"))
	var joined, others []*Team
	for _, t := range s.Teams {
		switch {
		case name != "" && name != t.Name:
		case who.Principal == t.Principal:
			return t, nil
		case t.admits(who) || endpoints && who.in(t.Balancers):
			joined = append(joined, t)
		default:
			others = append(others, t)
		}
	}
	if len(joined) == 0 && who.in(s.Admins) {
		joined = others
	}
	if len(joined) == 1 {
		return joined[0], nil
	}
	if len(joined) > 1 {
		return nil, refusal{http.StatusBadRequest, fmt.Sprintf("%s may use several teams, such as %s and %s; choose one with --team, MEZZO_TEAM or the header %s",
			who.Principal, joined[0].Name, joined[1].Name, teamHeader)}
	}
	which := "any team"
	if name != "" {
		which = fmt.Sprintf("a team %.64q", name)
	}
	return nil, refusal{http.StatusForbidden, fmt.Sprintf("%s isn't a member of %s in the scheduler's configuration", cmp.Or(who.Principal, "an anonymous client"), which)}
}

func (s *Server) serveTeam(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	endpoints := isWatch(r)
	t, err := s.teamOf(r, who, endpoints)
	if err != nil {
		return s.deny(r, who, err)
	}
	if r = s.from(r, who, t.Name); endpoints {
		return s.admitted(t.Name, t.serve)(w, r)
	}
	// Any request can outlast its credentials, if its client reads slowly.
	remote, credentials := r.RemoteAddr, r.Header.Get("Authorization")
	ctx, cancel := while(r.Context(), time.Second, func(ctx context.Context) error {
		who, err := s.identify(ctx, remote, credentials)
		if err == nil && !t.admits(who) && !who.in(s.Admins) {
			return refusal{http.StatusForbidden, "you are no longer a member of this team"}
		}
		return err
	})
	defer cancel()
	return s.admitted(t.Name, s.onLeader(t.serve))(w, r.WithContext(ctx))
}

// while returns a context that ends when a regular check fails. The error is its cause.
func while(ctx context.Context, interval time.Duration, check func(context.Context) error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for backoff.Sleep(ctx, interval) == nil {
			if err := check(ctx); err != nil {
				cancel(err)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// serve passes an admitted request to the team's routes.
func (t *Team) serve(w http.ResponseWriter, r *http.Request) error {
	if isStream(r) || isWatch(r) {
		t.Routes.ServeHTTP(w, r)
		return nil
	}
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	if r.Method == http.MethodGet || r.URL.Path == "/v1/plan" {
		go t.holdReplaced(r.Context())
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	onOwnStack(func() { t.Routes.ServeHTTP(w, r) })
	return nil
}

// readBody checks the size and shape of a body, and charges the request for decoding it. The request keeps its seats meanwhile, so a
// team's uploads wait for each other before they take memory.
func readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	stop := server.Interrupt(r.Context(), func() { _ = http.NewResponseController(w).SetReadDeadline(time.Now()) })
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if stop(); r.Context().Err() != nil {
		return nil, context.Cause(r.Context())
	}
	count := func(mark byte) int { return bytes.Count(body, []byte{mark}) }
	if err != nil || escapedSize(body) > maxBody || max(count(','), count('{')+count('[')) > maxValues {
		return nil, refusal{http.StatusRequestEntityTooLarge, fmt.Sprintf("a request can have %d MiB and %d values; <, >, & and unprintable characters count as six bytes or more", maxBody>>20, maxValues)}
	}
	return body, admit.From(r.Context()).Hold(decodedFactor * int64(len(body)))
}

// onOwnStack calls f in a new goroutine, and passes on its panic. Deeply nested JSON grows a stack to megabytes, and a connection's
// goroutine would keep those after the request.
func onOwnStack(f func()) {
	ended := make(chan any)
	go func() {
		defer func() {
			problem := recover()
			if problem != nil {
				problem = fmt.Sprintf("%v\n%s", problem, debug.Stack())
			}
			ended <- problem
		}()
		f()
	}()
	if problem := <-ended; problem != nil {
		panic(problem) // the HTTP server closes the connection
	}
}

// escapedSize returns how long a JSON body can get when the scheduler re-encodes it or quotes it in an error. The first escapes
// characters such as <, and the second those that aren't printable.
func escapedSize(body []byte) int {
	size := len(body)
	for _, r := range string(body) {
		switch {
		case r == '<', r == '>', r == '&', r == utf8.RuneError:
			size += len(`\u0000`) - 1
		case r <= '~' || strconv.IsPrint(r):
		case r <= 0xffff:
			size += len(`\u0000`) - 1
		default:
			size += len(`\U00000000`) - 1
		}
	}
	return size
}

var errNoLeader = fmt.Errorf("%w: there is no leader; if this lasts, see `mezzo job scheduler members`", job.ErrUnavailable)

// onLeader passes requests on to the leader, which checks their credentials again. Most clients would drop those at a redirect.
func (s *Server) onLeader(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		api, self := s.Store.Leader()
		if self && s.Store.CaughtUp() {
			return next(w, r)
		}
		target, err := url.Parse(api)
		if err != nil || api == "" || self || r.Header.Get(forwardedHeader) != "" {
			return errNoLeader
		}
		ctx, cancel := while(r.Context(), 200*time.Millisecond, func(context.Context) error {
			if now, _ := s.Store.Leader(); now != api { // a frozen leader would never answer
				return context.Canceled
			}
			return nil
		})
		defer cancel()
		return s.forward(w, r.WithContext(ctx), target)
	}
}

// forward passes a request on to the leader. Its context must end when the leader changes.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, target *url.URL) (err error) {
	(&httputil.ReverseProxy{
		Transport: s.Peers,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(target)
			p.Out.Header.Set(forwardedHeader, "1")
			p.Out.Header.Del("Origin")                                   // it has been checked, and the leader has another address
			p.Out.Header["Authorization"] = p.In.Header["Authorization"] // the proxy removes any field that the client names in Connection
		},
		ModifyResponse: func(answer *http.Response) error {
			// Use the leader's header fields instead of ours: browsers ignore Cross-Origin-Resource-Policy if it appears twice.
			for name := range answer.Header {
				w.Header().Del(name)
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, cause error) {
			err = fmt.Errorf("%w: ask the leader: %w", job.ErrUnavailable, cmp.Or(context.Cause(r.Context()), cause))
		},
	}).ServeHTTP(w, r)
	return err
}

// refusal is an error with an HTTP status.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

// handler responds to errors with their text.
type handler func(http.ResponseWriter, *http.Request) error

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := h(w, r)
	if err == nil {
		return
	}
	if shed, ok := errors.AsType[*admit.Refusal](err); ok {
		shed.Respond(w)
		return
	}
	refused := refusal{status: http.StatusServiceUnavailable}
	switch {
	case errors.As(err, &refused) && refused.status == http.StatusUnauthorized && fromPage(r):
		w.Header().Set("WWW-Authenticate", strings.TrimSpace(sessionScheme)) // for Basic, the browser would ask in its own dialog
	case refused.status == http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Basic realm="mezzo-jobs"`)
	case errors.Is(err, job.ErrInvalid):
		refused.status = http.StatusBadRequest
	case errors.Is(err, job.ErrNotFound):
		refused.status = http.StatusNotFound
	case errors.Is(err, job.ErrConflict):
		refused.status = http.StatusConflict
	}
	http.Error(w, fmt.Sprintf("%.4000s", err), refused.status)
}
