//go:build linux

package jobs

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/apiserver"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/marathon"
)

// unguardedRoutes lists the routes that don't check the policies. Each value explains why that's safe.
var unguardedRoutes = map[string]string{
	"GET /health":              "load balancers check it without credentials, and it says only whether the scheduler works",
	"GET /{$}":                 "the page has no data",
	"GET /ui/static/":          "the page's files have no data",
	"/auth/session":            "the master signs people in",
	"GET /auth/oidc/":          "the master signs people in",
	"/uploads/{team}/{digest}": "agents and schedulers have a token for one upload, and no login",
	"/":                        "it only passes requests on to a team's routes, which are all checked",
}

// sample is a request that would succeed. Every name that belongs to the team "shop" contains "private".
type sample struct{ request, body string }

const (
	privateApp = `{"id": "/private/NAME", "cmd": "exec sleep 1000", "cpus": 0.1, "readinessChecks": [{"portName": "http"}], "portDefinitions": [{"name": "http"}]}`
	privatePod = `{"id": "/private/NAME", "containers": [{"name": "a", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "exec sleep 1000"}}}]}`
	privateJob = `{"jobs": [{"name": "private/NAME", "type": "batch", "parameter": [{"name": "A", "default": ""}], 
		"task": {"command": "true", "volume": [{"path": "data", "name": "private/data"}]}}]}`
)

func named(definition, name string) string { return strings.ReplaceAll(definition, "NAME", name) }

// samples has a request for each route. DEPLOYMENT is a placeholder for the ID of a running deployment.
var samples = []sample{
	{"GET /metrics", ""},
	{"GET /v1/members", ""},
	{"GET /v1/backup", ""},
	{"POST /v1/rotate", ""},
	{"GET /v1/audit", ""},
	{"GET /v1/launches", ""},
	{"GET /v1/teams", ""},
	{"GET /v1/usage", ""},
	{"GET /v1/queue", ""},
	{"GET /v1/problems", ""},
	{"GET /v1/jobs", ""},
	{"GET /v1/jobs/private/job", ""},
	{"GET /v1/history/private/job", ""},
	{"GET /v1/releases/private/", ""},
	{"GET /v1/file/private/job", ""},
	{"GET /v1/usage/private/job", ""},
	{"GET /v1/day/private/job", ""},
	{"GET /v1/refusals/private/job", ""},
	{"GET /v1/preview/copy/job?of=private", ""},
	{"GET /v1/secrets", ""},
	{"GET /v1/uploads", ""},
	{"GET /v1/images", ""},
	{"GET /v1/endpoints/private/app?wait=1ms", ""},
	{"POST /v1/jobs", named(privateJob, "new")},
	{"POST /v1/missing-images", named(privateJob, "new")},
	{"POST /v1/plan", `{"stop": ["private/job"]}`},
	{"POST /v1/rollback/private/job?version=1", ""},
	{"POST /v1/releases/private/?back_to=1", ""},
	{"POST /v1/promote/private/app", ""},
	{"POST /v1/abandon/private/app?host=agent0", ""},
	{"GET /v1/volumes", ""},
	{"GET /v1/volumes/export?volume=private/data", ""},
	{"PUT /v1/volumes/import?volume=private/data", ""},
	{"POST /v1/volumes/backup", `{"volume": "private/data"}`},
	{"POST /v1/volumes/restore", `{"volume": "private/data"}`},
	{"POST /v1/volumes/move", `{"volume": "private/data", "to": "agent0"}`},
	{"POST /v1/volumes/adoption", `{"volume": "private/data", "to": "agent0"}`},
	{"POST /v1/volumes/resize", `{"volume": "private/data", "size": "1GiB"}`},
	{"POST /v1/volumes/cancel", `{"volume": "private/data"}`},
	{"POST /v1/volumes/delete", `{"volume": "private/data"}`},
	{"POST /v1/dispatch/private/job", ""},
	{"GET /v1/dispatches/private/job", ""},
	{"POST /v1/idle/private/job", `{"idle": []}`},
	{"POST /v1/lease/private/job", ""},
	{"POST /v1/detach/private/job", ""},
	{"POST /v1/uploads/" + sampleDigest, sampleOffer},
	{"PUT /v1/uploads/" + sampleDigest, sampleOffer + "\n" + sampleArchive},
	{"POST /v1/uploads/" + sampleDigest, `{"size": 2, "image": "private/new"}`},
	{"POST /v1/images", `{"name": "private/new", "digest": "` + sampleDigest + `"}`},
	{"POST /v1/images", `{"name": "private/new"}`},

	{"GET /ping", ""},
	{"HEAD /ping", ""},
	{"GET /v2/info", ""},
	{"GET /v2/leader", ""},
	{"GET /v2/events", ""},
	{"GET /v2/apps", ""},
	{"POST /v2/apps", named(privateApp, "new")},
	{"PUT /v2/apps", "[" + named(privateApp, "new") + "]"},
	{"PATCH /v2/apps?force=true", `[{"id": "/private/app", "instances": 2}]`},
	{"GET /v2/apps/private/*", ""},
	{"GET /v2/apps/private/app", ""},
	{"PUT /v2/apps/private/app", named(privateApp, "app")}, // it changes nothing
	{"PATCH /v2/apps/private/app?force=true", `{"cmd": "other"}`},
	{"DELETE /v2/apps/private/app?force=true", ""},
	{"POST /v2/apps/private/app/restart?force=true", ""},
	{"GET /v2/apps/private/app/tasks", ""},
	{"DELETE /v2/apps/private/app/tasks", ""},
	{"GET /v2/apps/private/app/versions", ""},
	{"GET /v2/groups", ""},
	{"POST /v2/groups", `{"id": "/private/empty"}`},
	{"PUT /v2/groups/private?force=true", `{"scaleBy": 2}`},
	{"DELETE /v2/groups/private?force=true", ""},
	{"GET /v2/tasks", ""},
	{"POST /v2/tasks/delete", `{"ids": ["TASK"]}`},
	{"GET /v2/deployments", ""},
	{"DELETE /v2/deployments/DEPLOYMENT", ""},
	{"DELETE /v2/deployments/DEPLOYMENT?force=true", ""},
	{"GET /v2/queue", ""},
	{"DELETE /v2/queue/private/app/delay", ""},
	{"HEAD /v2/pods", ""},
	{"GET /v2/pods", ""},
	{"POST /v2/pods", named(privatePod, "new")},
	{"GET /v2/pods/::status", ""},
	{"GET /v2/pods/private/pod::status", ""},
	{"GET /v2/pods/private/pod::versions", ""},
	{"DELETE /v2/pods/private/pod::instances", `["INSTANCE"]`},
	{"GET /v2/pods/private/pod", ""},
	{"PUT /v2/pods/private/pod?force=true", strings.Replace(named(privatePod, "pod"), "1000", "1001", 1)},
	{"DELETE /v2/pods/private/pod?force=true", ""},
}

// A new route needs a sample, which TestEveryRouteAsksThePolicies then sends.
func TestEveryRouteHasASample(t *testing.T) {
	t.Parallel()
	s, mux, all := &apiserver.Server{}, http.NewServeMux(), marathon.Routes()
	routes := s.Patterns()
	for _, pattern := range routes {
		mux.Handle(pattern, http.NotFoundHandler())
	}
	for _, r := range all {
		for _, method := range r.Methods {
			routes = append(routes, method+" "+r.Path.String())
		}
	}
	sampled := map[string]bool{}
	for _, x := range samples {
		method, target, _ := strings.Cut(x.request, " ")
		r := httptest.NewRequest(method, target, nil)
		_, route := mux.Handler(r)
		if n := slices.IndexFunc(all, func(m marathon.Route) bool { return m.Path.MatchString(r.URL.Path) }); n >= 0 {
			route = method + " " + all[n].Path.String()
		}
		sampled[route] = true
	}
	for _, route := range routes {
		if sampled[route] == (unguardedRoutes[route] != "") {
			t.Errorf("the route %s needs either a sample, or a reason why it asks no policy", route)
		}
	}
}

// alice stays a member of the team, so only the policies can stop her.
func TestEveryRouteAsksThePolicies(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.expect("alice", "POST /v1/jobs", `{"secrets": {"private-key": "eA=="}, `+named(privateJob, "job")[1:], http.StatusOK, "")
	s.expect("alice", "POST /v2/apps", named(privateApp, "app"), http.StatusCreated, "") // it never gets ready
	s.expect("alice", "POST /v2/pods", named(privatePod, "pod"), http.StatusCreated, "")
	app, pod := s.launched("private/app"), s.launched("private/pod")
	ids := strings.NewReplacer("DEPLOYMENT", app.Deployment.ID, "TASK", app.Instances[0].ID, "INSTANCE", pod.Instances[0].ID)
	var reads, changes []sample
	for _, x := range samples {
		x = sample{ids.Replace(x.request), ids.Replace(x.body)}
		if strings.HasPrefix(x.request, "GET") || strings.HasPrefix(x.request, "HEAD") {
			reads = append(reads, x)
		} else {
			changes = append(changes, x)
		}
	}

	s.addRules(`deny contains "read-only" if { input.subject.principal == "alice"; input.access == "write" }`)
	s.await("alice", "POST /v1/plan", `{"stop": ["private/job"]}`, http.StatusForbidden)
	for _, x := range changes {
		s.expect("alice", x.request, x.body, http.StatusForbidden, "read-only")
	}
	if n := strings.Count(s.jobs.Output(), "read-only"); n != 1+len(changes) {
		t.Errorf("%d refusals have %d audit records", 1+len(changes), n)
	}

	s.addRules(`deny contains "nothing" if { input.subject.principal in {"alice", "operator"}; input.object.membership }`)
	s.await("operator", "GET /v1/members", "", http.StatusForbidden)
	s.await("operator", "GET /v1/jobs/private/job", "", http.StatusNotFound)
	for _, x := range reads {
		if x.request == "GET /v2/events" { // this stream never ends; TestViewersAndDeployers covers it
			continue
		}
		r := s.ask("operator", x.request, "")
		if namesOne := strings.Contains(x.request, "private/") && !strings.HasSuffix(x.request, "*"); namesOne && r.Status != http.StatusNotFound ||
			!namesOne && strings.Contains(r.Body, "private") {
			t.Errorf("%s shows hidden jobs: %d %s", x.request, r.Status, r.Body)
		}
	}

	s.addRules("")
	s.await("operator", "GET /v1/members", "", http.StatusOK)
	defer s.stopAuthorizer()()
	s.await("bob", "GET /v1/secrets", "", http.StatusServiceUnavailable)
	for _, x := range slices.Concat(reads, changes) {
		if !strings.HasPrefix(x.request, "GET /v1/endpoints/") && x.request != "GET /v1/members" { // these work without an authorizer
			s.expect("alice", x.request, x.body, http.StatusServiceUnavailable, "")
		}
	}
}

// launched waits until the named job in the team "shop" has an instance.
func (s governedSite) launched(name string) api.Status {
	return s.userOf("alice").await(name, "an instance", func(s api.Status) bool { return len(s.Instances) > 0 })
}

// sampleArchive is just the magic number of a gzip file.
const sampleArchive = "\x1f\x8b"

var (
	sampleDigest = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(sampleArchive)))
	sampleOffer  = `{"size": 2, "job": {"name": "private/new", "task": {"command": "true", "upload": [{"source": ".", "digest": "` + sampleDigest + `"}]}}}`
)
