package apiserver

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// A head is a job that starts other jobs, its workers. headRoutes maps each route that accepts a head's token to the
// action that the route performs. The access package lets a head perform these actions only on its own workers.
var headRoutes = map[string]authorizer.Action{
	"GET /v1/jobs": authorizer.ViewJob, "GET /v1/jobs/{name...}": authorizer.ViewJob, "GET /v1/dispatches/{name...}": authorizer.ViewJob,
	"POST /v1/dispatch/{name...}": authorizer.DispatchJob, "POST /v1/idle/{name...}": authorizer.DispatchJob,
	"POST /v1/jobs": authorizer.StopJob,
}

func bearer(r *http.Request) string {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return ""
}

// isFromHead reports whether a request has the token of a head (a job that starts other jobs). Never send that token to the masters.
func isFromHead(r *http.Request) bool {
	_, ok := job.ParseHeadToken(bearer(r))
	return ok && r.URL.Path != "/health"
}

// serveHead serves a request from a head (a job that starts other jobs). It verifies the token's signature, and leaves the
// other checks to the leader, because a follower may not know the head's task yet.
func (s *Server) serveHead(w http.ResponseWriter, r *http.Request) error {
	token, _ := job.ParseHeadToken(bearer(r))
	teams := s.Roster().Teams
	at := slices.IndexFunc(teams, func(t *Team) bool { return t.Name == token.Team })
	switch {
	case at >= 0 && token.Signed(teams[at].State(), bearer(r)) && teams[at].CheckOwner() == nil:
		return s.admitted(token.Team, s.onLeader(func(w http.ResponseWriter, r *http.Request) error {
			return s.serveHeadOf(w, r, teams[at], token)
		}))(w, r)
	case s.lacksTeams():
		return errNoTeams
	case !s.Store.CaughtUp():
		return errNoLeader
	}
	return s.refuseToken(r, "this isn't the token of a head in this cluster")
}

func (s *Server) serveHeadOf(w http.ResponseWriter, r *http.Request, t *Team, token job.HeadToken) error {
	head, workers := token.Rights(t.State())
	if len(workers) == 0 {
		return s.refuseToken(r, fmt.Sprintf("the token has expired: task %s has ended, or its job is stopped or has other dispatches now", token.Task))
	}
	who := access.Caller{HeadOf: head}
	who.Principal = "head:" + head.Name
	r = s.from(r, who, t.Name)
	_, pattern := t.Routes.Handler(r)
	if named := teamIn(r); headRoutes[pattern] == "" || named != "" && named != t.Name {
		e := audit.OfRequest(r)
		e.Denied = fmt.Sprintf("the token of job %s can only start, view and stop dispatches of %s in team %s",
			head.Name, strings.Join(workers, " and "), t.Name)
		rest.Record(r.Context(), e)
		return rest.NewError(http.StatusForbidden, e.Denied)
	}
	workers, err := s.policies.WorkersOf(r.Context(), access.Head{
		Team: t.Team, Job: head, Workers: workers, Action: headRoutes[pattern],
		StandingOf: func(grantor access.Caller) access.Standing { return s.Roster().standing(grantor, t, false) },
	})
	if err != nil {
		return err
	}
	guard := s.policies.Team(t.Team, who, access.Standing{Workers: workers}, "")
	return t.serve(w, r.WithContext(access.With(scheduler.FromHead(r.Context(), head.Name, workers), guard)))
}

// refuseToken rejects an invalid head token, and audits it like other wrong credentials.
func (s *Server) refuseToken(r *http.Request, why string) error {
	if s.wrongSecrets.allow(server.Address(r.RemoteAddr)) {
		e := audit.OfRequest(r)
		e.Action, e.Denied = "SIGN_IN", why
		rest.Record(s.from(r, access.Caller{}, "").Context(), e)
	}
	return rest.NewError(http.StatusUnauthorized, why)
}
