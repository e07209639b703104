// Package apiserver serves the scheduler's HTTP API and its pages. It finds a request's caller and team. Package access then asks the
// policies about whatever a route reads or changes.
package apiserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/watchdog"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Server has the settings of the API.
type Server struct {
	Store *store.Store
	// Uploads is the same as that of the teams.
	Uploads *upload.Group
	// AwaitsTeams reports whether the shared teams have yet to arrive. It's nil if the scheduler has only team blocks.
	AwaitsTeams func() bool
	// IsListed reports whether the masters have a list of schedulers. It's nil if the scheduler has only team blocks.
	IsListed func() bool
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
	// Audit records changes, backups and refusals.
	Audit *audit.Auditor

	signIn   *remoteauth.Checker
	policies *access.Policies
	roster   atomic.Pointer[Roster]
	// rosters counts the calls of SetRoster.
	rosters      atomic.Int64
	wrongSecrets *wrongSecrets
	// noTeam has the routes for requests that have no team; see refuseWithoutTeam.
	noTeam Team
}

// Handler returns the API. Call it once.
func (s *Server) Handler() http.Handler {
	s.signIn = remoteauth.New(remoteauth.Config{
		Masters: s.Masters, Transport: s.Peers, Gate: s.Gate, Insecure: s.Insecure, Unavailable: job.ErrUnavailable,
		Remember: func(who remoteauth.Identity) bool { return s.Roster().lists(access.Caller{Identity: who}) },
	})
	s.policies = access.NewPolicies(s.signIn.Authorize, &s.rosters)
	s.wrongSecrets = newWrongSecrets()
	s.noTeam.addRoutes()
	mux := http.NewServeMux()
	for pattern, h := range s.routes() {
		mux.Handle(pattern, h)
	}
	return rest.Limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin.Foreign(w, r) && !isEntrance(r) {
			http.Error(w, origin.Refusal, http.StatusForbidden)
			return
		}
		// Scripts for Marathon put IDs with a leading slash behind /v2/apps/, and don't follow the redirect that mux would send.
		if strings.HasPrefix(r.URL.Path, "/v2/") {
			r.URL.Path = strings.ReplaceAll(r.URL.Path, "//", "/")
		}
		if upload.IsPull(r) {
			handler(s.servePull).ServeHTTP(w, r)
			return
		}
		if isFromHead(r) {
			handler(s.serveHead).ServeHTTP(w, r)
			return
		}
		remoteauth.UseSession(r, s.Masters)
		mux.ServeHTTP(w, r)
	}), isRead)
}

// routes returns the routes that don't belong to one team, by their patterns. The route / has all others.
func (s *Server) routes() map[string]http.Handler {
	all := map[string]http.Handler{
		"GET /health":                handler(s.health),
		"GET /metrics":               handler(s.serveMetrics),
		"GET /v1/members":            s.forAdmins(access.Members, s.members, team.Scheduler), // `mezzo cluster join` has only the cluster's key
		"GET /v1/backup":             s.forAdmins(access.Backup, s.onLeader(s.backup)),
		"GET " + audit.SchedulerPath: s.forAdmins(access.Audit, s.searchAudit),
		"GET /v1/launches":           s.forAdmins(access.Launches, s.onLeader(s.listLaunches)),
		"POST /v1/rotate":            s.forAdmins(access.Rotate, s.onLeader(s.rotate)),
		"GET /v1/queue":              handler(s.listQueue),
		"GET /v1/problems":           handler(s.listProblems),
		"GET /v1/teams":              handler(s.listTeams),
		"GET /v1/usage":              handler(s.serveUsage),
		upload.Pattern:               handler(s.serveUpload),
		remoteauth.SessionPath:       s.forStrangers(s.signIn.Serve),
		"/":                          handler(s.serveTeam),
	}
	maps.Copy(all, s.pages())
	return all
}

// Patterns returns the patterns of all routes, including those of a team, but not Marathon's.
func (s *Server) Patterns() []string {
	return slices.Concat(slices.Collect(maps.Keys(s.routes())), slices.Collect(maps.Keys(s.noTeam.routes())))
}

func (s *Server) health(w http.ResponseWriter, _ *http.Request) error {
	api, self := s.Store.Leader()
	if api == "" || !s.Store.CaughtUp() {
		return errNoLeader
	}
	if s.lacksTeams() {
		return errNoTeams
	}
	return rest.Reply(w, map[string]bool{"leader": self}, nil)
}

func (s *Server) members(w http.ResponseWriter, r *http.Request) error {
	return rest.Reply(w, s.Store.Members(r.Context()), nil)
}

func (s *Server) backup(w http.ResponseWriter, r *http.Request) error {
	if permit, asked := r.Context().Value(permitKey{}).(access.Permit); asked {
		permit.Record(r.Context())
	} else {
		rest.Record(r.Context(), audit.Entry{Action: "BACKUP", Object: "all teams"})
	}
	if r.URL.Query().Has("archive") {
		return s.Uploads.ServeArchive(w, r)
	}
	return s.Store.Backup(w)
}

type permitKey struct{}

// hasKey reports whether the caller has signed in with the cluster's key.
func hasKey(who access.Caller) bool {
	return who.Principal == team.Scheduler && who.Claims[team.SchedulerClaim] == "true"
}

// forAdmins serves a part of the scheduler that concerns all teams. It also serves some other principals, whatever the policies say.
func (s *Server) forAdmins(part string, next handler, others ...string) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		who, err := s.authenticate(r)
		if err != nil {
			return err
		}
		// A master's machine backs up the cluster with the cluster's key, whatever the policies say. An archive is always encrypted.
		isArchive := part == access.Backup && r.URL.Query().Has("archive")
		if r = s.from(r, who, ""); who.In(others) || hasKey(who) && isArchive {
			return s.admitted(admins, next)(w, r)
		}
		permit, err := s.policies.ForScheduler(r.Context(), who, s.Roster().membership(who, part), part)
		switch {
		case err != nil:
			return err
		case permit.Allowed():
			return s.admitted(admins, next)(w, r.WithContext(context.WithValue(r.Context(), permitKey{}, permit)))
		case s.lacksTeams():
			return errNoTeams
		case part == access.Members && r.URL.Query().Has("quiet"): // an open page keeps asking, and each refusal would be audited
			return rest.Reply(w, []any{}, nil)
		}
		return permit.Refuse(r.Context(), "only the admins in the scheduler's configuration may do this")
	}
}

func (s *Server) serveTeam(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	t, err := s.chooseTeam(r, who)
	if refused, _ := errors.AsType[rest.Error](err); refused.Status == http.StatusForbidden {
		return s.refuseWithoutTeam(w, r, who, refused)
	} else if err != nil {
		return err
	}
	standing := s.Roster().standing(who, t, isWatch(r))
	r = s.from(r, who, t.Name)
	r = r.WithContext(access.With(r.Context(), s.policies.Team(t.Team, who, standing, s.notAMember(who, teamIn(r)))))
	if isWatch(r) {
		return s.admitted(payer(who, standing, t), t.serve)(w, r)
	}
	// Any request can outlast its credentials, if its client reads slowly.
	remote := r.RemoteAddr
	ctx, cancel := rest.While(r.Context(), time.Second, func(ctx context.Context) error {
		now, err := s.signIn.Identify(ctx, remote, who.Credentials)
		if err != nil {
			return err
		}
		return s.Roster().checkStanding(access.Caller{Identity: now}, t, standing)
	})
	defer cancel()
	if isUpload(r) {
		r.Body = steadyBody{r.Body, ctx, http.NewResponseController(w)}
	}
	if isExport(r) || r.URL.Path == api.ImportPath {
		go closeIfSilent(ctx, watchdog.PeerTimeout)
	}
	return s.admitted(payer(who, standing, t), s.onLeader(t.serve))(w, r.WithContext(ctx))
}

// serve passes an admitted request to the team's routes.
func (t *Team) serve(w http.ResponseWriter, r *http.Request) error {
	if isStream(r) || isWatch(r) || isUpload(r) || isExport(r) {
		t.Routes.ServeHTTP(w, r)
		return nil
	}
	body, err := rest.ReadBody(w, r)
	if err != nil {
		return err
	}
	if t.Team != nil && (r.Method == http.MethodGet || r.URL.Path == "/v1/plan") {
		go t.holdReplaced(r.Context())
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	rest.OnOwnStack(func() { t.Routes.ServeHTTP(w, r) })
	return nil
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
		if err != nil || api == "" || self || rest.IsForwarded(r) {
			return errNoLeader
		}
		ctx, cancel := rest.While(r.Context(), 200*time.Millisecond, func(context.Context) error {
			if now, _ := s.Store.Leader(); now != api { // a frozen leader would never answer
				return context.Canceled
			}
			return nil
		})
		defer cancel()
		if err := rest.Forward(w, r.WithContext(ctx), target, s.Peers); err != nil {
			return fmt.Errorf("%w: %w", job.ErrUnavailable, err)
		}
		return nil
	}
}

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
	refused := rest.Error{Status: http.StatusServiceUnavailable}
	switch {
	case errors.As(err, &refused) && refused.Status == http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", remoteauth.Challenge(r, "mezzo-jobs"))
	case errors.Is(err, job.ErrInvalid):
		refused.Status = http.StatusBadRequest
	case errors.Is(err, job.ErrNotFound):
		refused.Status = http.StatusNotFound
	case errors.Is(err, job.ErrConflict):
		refused.Status = http.StatusConflict
	}
	http.Error(w, fmt.Sprintf("%.4000s", err), refused.Status)
}
