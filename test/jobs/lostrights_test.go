//go:build linux

package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	login "github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// give applies the teams shop and ml, each with the given extra settings.
func (s governedSite) give(shop, ml string) {
	s.T.Helper()
	const teams = "team \"shop\" {\n members = [\"alice\"]\n %s\n}\nteam \"ml\" {\n members = [\"bob\"]\n %s\n}"
	says(s.T, s.apply(fmt.Sprintf(teams, shop, ml), "--yes"), 0)
}

func routedJob(name string, hosts ...string) string {
	var routes []string
	for _, host := range hosts {
		routes = append(routes, fmt.Sprintf(`{"host": %q, "port": "80"}`, host))
	}
	return fmt.Sprintf(`{"name": %q, "count": 0, "route": [%s], "task": {"command": "true"}}`, name, strings.Join(routes, ","))
}

// awaitLost waits until a job of the "shop" team has lost the right to exactly these host names, and has no certificates for them.
func (s governedSite) awaitLost(name string, want ...string) {
	s.T.Helper()
	cluster.Eventually(s.T, fmt.Sprintf("job %s has lost %q", name, want), func() error {
		var status api.Status
		var lost []string
		r := s.ask("alice", "GET /v1/jobs/"+name, "")
		err := json.Unmarshal([]byte(r.Body), &status)
		for _, route := range status.Routes {
			if strings.Contains(route.Problem, "the team has lost the right to this host") {
				lost = append(lost, route.Host)
			}
		}
		if err != nil || !slices.Equal(lost, want) || len(status.Certificates) != len(status.Routes)-len(want) {
			return fmt.Errorf("got %d %s", r.Status, r.Body)
		}
		return nil
	})
}

func TestRoutesEndWithTheirHosts(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	const submit = "POST /v1/jobs"
	s.give(`hosts = ["a.test", "b.test", "c.test"]`, "")
	s.await("alice", submit, submissionOf(routedJob("web", "a.test", "b.test"), routedJob("idle", "c.test")), http.StatusOK)
	s.expect("alice", submit, `{"stop": ["idle"]}`, http.StatusOK, "")
	s.expect("operator", submit, submissionOf(routedJob("gift", "bank.test")), http.StatusOK, "")

	t.Log("the hosts go to another team while no scheduler runs")
	s.jobs.End(syscall.SIGTERM)
	s.give(`hosts = ["b.test"]`, `hosts = ["a.test", "c.test"]`)
	s.jobs.Start()
	s.jobs.AwaitLog("job has lost a host")
	s.awaitLost("web", "a.test")
	says(t, s.as("alice", "job", "status", "web"), 0, "a.test/ isn't served", "may not claim the host a.test")
	says(t, s.as("alice", "job", "restart", "idle", "--detach"), 1, "may not claim the host c.test")
	says(t, s.as("alice", "job", "scale", "idle", "1", "--detach"), 1)
	says(t, s.as("alice", "job", "restart", "web", "--detach"), 0)
	s.awaitLost("web", "a.test")
	says(t, s.as("bob", "job", "run", "--detach", cluster.Write(t, t.TempDir(), "job.hcl", "job \"new\" {\n"+routing("a.test")+"\n}")), 0)

	t.Log("a host that comes back doesn't take the route from the job that has it now")
	s.give(`hosts = ["a.test", "b.test"]`, `hosts = ["a.test"]`)
	s.awaitLost("web")
	s.expect("alice", "GET /v1/jobs/web", "", http.StatusOK, "it belongs to another team")

	t.Log("neither an outage nor a rule against all changes ends a route")
	s.Master.End(syscall.SIGTERM)
	s.addRules(`
		deny contains "frozen" if input.action in {"run_job", "claim_route"}
		deny contains "not that host" if {
			input.action == "claim_route"
			input.object.team == "shop"
			"a.test" in input.object.route_hosts
		}`)
	s.Master.Start()
	s.awaitLost("web", "a.test")
	s.awaitLost("gift")

	t.Log("a team that is removed loses all its hosts")
	s.addRules("")
	s.give(`hosts = ["a.test", "b.test"]`, `hosts = ["a.test"]`)
	taken := submissionOf(routedJob("next", "a.test"))
	s.expect("alice", submit, `{"stop": ["web"]}`, http.StatusOK, "")
	s.await("alice", submit, taken, http.StatusConflict)
	must(t, replica.Edit(t.Context(), s.documents, replica.Teams, document.Cluster, "", func(d *team.Document) error {
		delete(d.Teams, "ml")
		d.Removed = append(d.Removed, "ml")
		return nil
	}))
	s.await("alice", submit, taken, http.StatusOK)
}

func TestFrontDoorStopsWithItsTeamsRight(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	door := func(name string) string {
		return submissionOf(fmt.Sprintf(`{"name": %q, "count": 0, "task": {"command": "true", "front_door": {}}}`, name))
	}
	s.give("front_door = true", "")
	s.await("alice", "POST /v1/jobs", door("own"), http.StatusOK)
	says(t, s.as("operator", "job", "run", "--team", "ml", "--detach",
		cluster.Write(t, t.TempDir(), "job.hcl", "job \"ingress\" {\n"+frontDoorTask+"\n}")), 0)
	s.give("", "")
	cluster.Eventually(t, "the team's front door is stopped", func() error {
		if r := s.ask("alice", "GET /v1/jobs/own", ""); !strings.Contains(r.Body, `"stopped":true`) {
			return fmt.Errorf("got %s", r.Body)
		}
		return nil
	})
	says(t, s.as("alice", "job", "status", "own"), 0, "The team has lost the right to run a front door")
	says(t, s.as("alice", "job", "restart", "own", "--detach"), 1, "only administrators")
	if text := says(t, s.as("bob", "job", "status", "ingress", "-o", "json"), 0, "exempt"); strings.Contains(text, `"stopped"`) {
		t.Errorf("the administrator's front door is stopped: %s", text)
	}
}

func TestTokenOfAHeadEndsWithItsAuthorsRights(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	h := startHead(s)
	await := func(status int, request, text string) {
		t.Helper()
		cluster.Eventually(t, fmt.Sprintf("the head gets %d for %s", status, request), func() error {
			if r := h.send(request, "{}"); r.Status != status || !strings.Contains(r.Body, text) {
				return fmt.Errorf("got %d %s", r.Status, r.Body)
			}
			return nil
		})
	}
	const dispatch, list = "POST /v1/dispatch/worker", "GET /v1/dispatches/worker"
	s.addRules(`deny contains "not alice" if { input.action == "dispatch_job"; input.subject.principal == "alice" }`)
	await(http.StatusForbidden, dispatch, "not alice")
	h.gets(http.StatusOK, list, "")

	says(t, s.apply(`team "shop" { members = ["group:staff"] }`, "--yes"), 0)
	await(http.StatusForbidden, list, "alice is no longer in the team")

	t.Log("another member takes the head over, and has it for as long as she is in her group")
	setCarol := func(users map[string]login.User) {
		must(t, replica.Edit(t.Context(), s.documents, replica.Logins, document.Masters, "", func(l *login.Logins) error {
			l.Users = users
			return nil
		}))
	}
	inGroups := func(groups ...string) map[string]login.User {
		return map[string]login.User{"carol": {Hash: login.QuickHash("carol-secret"), Groups: groups}}
	}
	setCarol(inGroups("staff"))
	s.await("carol", "POST /v1/jobs", submissionOf(headSpec("worker")), http.StatusOK)
	h.gets(http.StatusOK, dispatch, "{}")
	setCarol(inGroups("guests"))
	await(http.StatusForbidden, list, "carol is no longer in the team")
	setCarol(inGroups("staff"))
	await(http.StatusOK, list, "")
	setCarol(nil)
	await(http.StatusForbidden, list, "that user has been removed")

	question := []byte(`{"action": "view_job", "subject": {"principal": "operator"}}`)
	r := cluster.Ask(t, "POST", s.Address, remoteauth.AuthorizePath, "application/json", question, loginOf("bob").Header()...)
	if r.Status != http.StatusForbidden || !strings.Contains(r.Body, "Only a job scheduler") {
		t.Errorf("a user has asked about another: %d %s", r.Status, r.Body)
	}
}
