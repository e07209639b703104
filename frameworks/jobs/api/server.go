// Package api is the scheduler's HTTP API, and a client for it. It decides who may use which team. What a team's tasks may do is
// up to the master.
package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/origin"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/internal/server/signin"
	"github.com/mezzo-cluster/mezzo/internal/server/team"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	teamHeader    = "Mezzo-Team"
	endpointsPath = "/v1/endpoints/"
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
func (t *Team) admits(who signin.Identity) bool {
	return who.Principal == t.Principal || who.In(t.Members)
}

// Server has the settings of the API.
type Server struct {
	Store *store.Store
	// AwaitsTeams reports whether the shared teams have yet to arrive. It's nil if the scheduler has only team blocks.
	AwaitsTeams func() bool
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

	signIn *signin.Checker
	roster atomic.Pointer[Roster]
}

// Handler returns the API. Call it once.
func (s *Server) Handler() http.Handler {
	s.signIn = signin.New(signin.Config{
		Masters: s.Masters, Transport: s.Peers, Gate: s.Gate, Insecure: s.Insecure, Unavailable: job.ErrUnavailable,
		Remember: func(who signin.Identity) bool { return s.Roster().lists(who) },
	})
	mux := http.NewServeMux()
	mux.Handle("GET /health", handler(s.health))
	mux.Handle("GET /metrics", handler(s.serveMetrics))
	mux.Handle("GET /v1/members", s.forAdmins(s.members, team.Scheduler)) // `mezzo cluster join` has only the cluster's key
	mux.Handle("GET /v1/backup", s.forAdmins(s.onLeader(s.backup)))
	mux.Handle("GET /v1/teams", handler(s.listTeams))
	mux.Handle(signin.SessionPath, s.forStrangers(s.signIn.Serve))
	mux.Handle("/", handler(s.serveTeam))
	s.addPages(mux)
	return rest.Limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin.Foreign(w, r) && !isEntrance(r) {
			http.Error(w, origin.Refusal, http.StatusForbidden)
			return
		}
		// Scripts for Marathon put IDs with a leading slash behind /v2/apps/, and don't follow the redirect that mux would send.
		if strings.HasPrefix(r.URL.Path, "/v2/") {
			r.URL.Path = strings.ReplaceAll(r.URL.Path, "//", "/")
		}
		signin.UseSession(r)
		mux.ServeHTTP(w, r)
	}), isRead)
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
	rest.Audit(r.Context(), "BACKUP", "all teams")
	return s.Store.Backup(w)
}

// forAdmins serves the admins, and some other principals.
func (s *Server) forAdmins(next handler, others ...string) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		who, err := s.signIn.Authenticate(r)
		if err != nil {
			return err
		}
		roster := s.Roster()
		open := who.Principal == "" && len(roster.Teams) > 0 && !slices.ContainsFunc(roster.Teams, func(t *Team) bool { return !t.admits(who) })
		if !open && !who.In(roster.Admins) && !who.In(others) {
			if s.lacksTeams() {
				return errNoTeams
			}
			return s.deny(r, who, rest.NewError(http.StatusForbidden, "only the admins in the scheduler's configuration may do this"))
		}
		return s.admitted(admins, next)(w, s.from(r, who, ""))
	}
}

// teamOf returns the team that a request names, or else its sender's own. It doesn't guess among several: the wrong team's members could
// read the sender's jobs and secrets, and whoever manages a team's group can add the sender to it.
func (s *Server) teamOf(r *http.Request, who signin.Identity, endpoints bool) (*Team, error) {
	name := cmp.Or(r.Header.Get(teamHeader), r.URL.Query().Get("team"))
	roster := s.Roster()
	var joined, others []*Team
	for _, t := range roster.Teams {
		switch {
		case name != "" && name != t.Name:
		case who.Principal == t.Principal:
			return t, nil
		case t.admits(who) || endpoints && who.In(t.Balancers):
			joined = append(joined, t)
		default:
			others = append(others, t)
		}
	}
	if len(joined) == 0 && who.In(roster.Admins) {
		joined = others
	}
	if len(joined) == 1 {
		return joined[0], nil
	}
	if len(joined) > 1 {
		return nil, rest.NewError(http.StatusBadRequest, fmt.Sprintf("%s may use several teams, such as %s and %s; choose one with --team, MEZZO_TEAM or the header %s",
			who.Principal, joined[0].Name, joined[1].Name, teamHeader))
	}
	if s.lacksTeams() {
		return nil, errNoTeams
	}
	which := "any team"
	if name != "" {
		which = fmt.Sprintf("a team %.64q", name)
	}
	where := " in the scheduler's configuration"
	if s.AwaitsTeams != nil {
		where = "; an administrator can see the teams with `mezzo team list`, and change them with `mezzo team apply`"
	}
	return nil, rest.NewError(http.StatusForbidden, fmt.Sprintf("%s isn't a member of %s%s", cmp.Or(who.Principal, "an anonymous client"), which, where))
}

func (s *Server) serveTeam(w http.ResponseWriter, r *http.Request) error {
	who, err := s.signIn.Authenticate(r)
	if err != nil {
		return err
	}
	endpoints := isWatch(r)
	t, err := s.teamOf(r, who, endpoints)
	if err != nil {
		return s.deny(r, who, err)
	}
	if err := t.CheckOwner(); err != nil {
		return err
	}
	if r = s.from(r, who, t.Name); endpoints {
		return s.admitted(t.Name, t.serve)(w, r)
	}
	// Any request can outlast its credentials, if its client reads slowly.
	remote, credentials := r.RemoteAddr, r.Header.Get("Authorization")
	ctx, cancel := rest.While(r.Context(), time.Second, func(ctx context.Context) error {
		who, err := s.signIn.Identify(ctx, remote, credentials)
		if err != nil {
			return err
		}
		return s.Roster().checkStillMember(who, t)
	})
	defer cancel()
	return s.admitted(t.Name, s.onLeader(t.serve))(w, r.WithContext(ctx))
}

// serve passes an admitted request to the team's routes.
func (t *Team) serve(w http.ResponseWriter, r *http.Request) error {
	if isStream(r) || isWatch(r) {
		t.Routes.ServeHTTP(w, r)
		return nil
	}
	body, err := rest.ReadBody(w, r)
	if err != nil {
		return err
	}
	if r.Method == http.MethodGet || r.URL.Path == "/v1/plan" {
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
		w.Header().Set("WWW-Authenticate", signin.Challenge(r, "mezzo-jobs"))
	case errors.Is(err, job.ErrInvalid):
		refused.Status = http.StatusBadRequest
	case errors.Is(err, job.ErrNotFound):
		refused.Status = http.StatusNotFound
	case errors.Is(err, job.ErrConflict):
		refused.Status = http.StatusConflict
	}
	http.Error(w, fmt.Sprintf("%.4000s", err), refused.Status)
}
