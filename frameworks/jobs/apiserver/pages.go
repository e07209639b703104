package apiserver

import (
	"context"
	"embed"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/internal/server/webui"
)

// static holds the web app. The app renders its pages with internal/server/webui, and polls the API for data. Its tests are in test/web.
//
//go:embed static
var static embed.FS

const oidcPath = "/auth/oidc/"

// isEntrance reports whether other sites may link or redirect to a request's URL. That is safe for the start page,
// which contains no data, and for the single sign-on routes, which the master validates.
func isEntrance(r *http.Request) bool {
	return r.Method == http.MethodGet && (r.URL.Path == "/" || strings.HasPrefix(r.URL.EscapedPath(), oidcPath))
}

// pages returns the web UI's routes. They serve no cluster data and change nothing; the UI calls the API for that.
func (s *Server) pages() map[string]http.Handler {
	client := webui.New(static)
	return map[string]http.Handler{
		"GET /{$}": s.forStrangers(func(w http.ResponseWriter, r *http.Request) error {
			if page := s.pageAtMaster(r); page != "" {
				http.Redirect(w, r, page, http.StatusTemporaryRedirect)
			} else {
				client.ServePage(w)
			}
			return nil
		}),
		"GET " + webui.StaticPath + "/": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTime))
			if !client.ServeFile(w, r.URL.Path, strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")) {
				http.NotFound(w, r)
			}
		}),
		"GET " + oidcPath: s.forStrangers(s.signIn.Serve),
	}
}

// pageAtMaster returns the URL of the job pages on the leading master, where users only have to sign in once. It returns "" if
// those pages are unavailable. It also returns "" behind a reverse proxy, because the browser might be unable to reach the master.
func (s *Server) pageAtMaster(r *http.Request) string {
	if s.IsListed == nil || !s.IsListed() || r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("X-Forwarded-Proto") != "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
	defer cancel()
	master, err := s.signIn.LeadingMaster(ctx)
	if err != nil || remoteauth.IsLoopback(master.Host) && !remoteauth.IsLoopback(r.Host) {
		return ""
	}
	query := r.URL.Query()
	query.Set("jobs", "") // not a #fragment, because that would replace the fragment that the browser keeps across the redirect
	master.Path, master.RawQuery = "/", query.Encode()
	return master.String()
}

// viewer is the response that tells a client who it's signed in as, and which master and teams it can use.
type viewer struct {
	Principal string `json:"principal"`
	// Master is the URL at which the scheduler reaches a master.
	Master string       `json:"master"`
	Teams  []listedTeam `json:"teams"`
}

type listedTeam struct {
	Name      string `json:"name"`
	Framework string `json:"framework"`
	// Own is set if the client is the team's principal.
	Own bool `json:"own,omitempty"`
	// Joined is set if the client belongs to the team and isn't an admin.
	Joined bool `json:"joined,omitempty"`
}

func (s *Server) listTeams(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	return s.admitted(guest(who), func(w http.ResponseWriter, r *http.Request) error {
		teams, err := s.usable(r.Context(), who, teamIn(r))
		return rest.Reply(w, viewer{Principal: who.Principal, Master: s.Masters.Last().String(), Teams: teams}, err)
	})(w, r)
}

// usable returns the teams in which the caller is a member or may view every job. It also returns a team in which the caller may
// view only some jobs, but only if that team is named by chosen or is the only team in the roster.
func (s *Server) usable(ctx context.Context, who access.Caller, chosen string) ([]listedTeam, error) {
	roster, teams := s.Roster(), []listedTeam{}
	guards := s.guards(who, roster)
	seen, err := s.policies.SeesWhole(ctx, who, guards)
	if err != nil {
		return nil, err
	}
	for n, t := range roster.Teams {
		usable := seen[n] || !guards[n].IsOutsider()
		if !usable && (t.Name == chosen || len(roster.Teams) == 1) {
			view, err := guards[n].View(ctx)
			if err != nil {
				return nil, err
			}
			usable = len(view.Visible.Jobs()) > 0
		}
		if usable {
			joined := t.standing(who, false).InTeam() && !who.In(roster.Admins)
			teams = append(teams, listedTeam{t.Name, t.State().Framework, who.Principal == t.Principal, joined})
		}
	}
	return teams, nil
}

func demandOf(j *job.Job) *api.Demand {
	if !j.Queued {
		return nil
	}
	return needsOf(j)
}

func needsOf(j *job.Job) *api.Demand {
	v := j.Current()
	s, t := &v.Spec, v.Spec.Task.Request()
	d := &api.Demand{
		Priority: s.Priority, Gang: s.Gang, Preemptible: s.Preemptible, Since: v.Time,
		CPUs: t.CPUs, Mem: t.Mem, Disk: t.Disk, GPUs: t.GPUs, GPUFraction: t.GPUFraction,
	}
	if s.Type == job.Batch {
		d.Since = j.LastRun().Started
	}
	return d
}

// expected parses the "expect" query parameter for job.Submission.Expect. The parameter is the version that the job must have.
func expected(r *http.Request) (map[string]int, error) {
	if !r.URL.Query().Has("expect") {
		return map[string]int{}, nil
	}
	version, err := strconv.Atoi(r.URL.Query().Get("expect"))
	if err != nil {
		return nil, rest.NewError(http.StatusBadRequest, "expect must be the number of a version")
	}
	return map[string]int{r.PathValue("name"): version}, nil
}

func promote(t *access.Team, r *http.Request) (any, error) {
	expect, err := expected(r)
	if err != nil {
		return nil, err
	}
	return t.Promote(r.Context(), r.PathValue("name"), expect)
}
