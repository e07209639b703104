//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func workerSpec(name, command string) string {
	return fmt.Sprintf(`{"name": %q, "type": "batch", "parameter": [{"name": "N", "default": ""}], "task": {"command": %q}}`, name, command)
}

func headSpec(worker string) string {
	return fmt.Sprintf(`{"name": "head", "update": {"healthy_for": "0s", "drain": "0s"},
		"task": {"command": "echo token=$(cat $MEZZO_TOKEN_FILE)=; exec sleep 1000", "dispatches": [%q]}}`, worker)
}

func submissionOf(specs ...string) string { return `{"jobs": [` + strings.Join(specs, ",") + `]}` }

// tokenHolder sends requests with the token of a head job, which is a job that dispatches workers.
type tokenHolder struct {
	governedSite

	token string
}

// startHead runs a head job (a job that dispatches workers) as alice, and returns the token that the job's task prints.
func startHead(s governedSite) tokenHolder {
	s.expect("alice", "POST /v1/jobs", submissionOf(headSpec("worker"), workerSpec("worker", "exec sleep 1000")), http.StatusOK, "")
	alice, h := s.userOf("alice"), tokenHolder{governedSite: s}
	id := alice.serving("head", 1).Instances[0].ID
	cluster.Eventually(s.T, "the head prints its token", func() error {
		r := s.as("alice", "logs", id)
		parts := strings.Split(r.Stdout, "=")
		if len(parts) < 3 {
			return fmt.Errorf("got %s", r)
		}
		h.token = parts[1]
		return nil
	})
	return h
}

func (h tokenHolder) send(request, body string, header ...string) cluster.Reply {
	method, path, _ := strings.Cut(request, " ")
	return cluster.Ask(h.T, method, h.jobs.Address, path, "application/json", []byte(body), append(header, "Authorization", "Bearer "+h.token)...)
}

func (h tokenHolder) gets(status int, request, body string, header ...string) string {
	h.T.Helper()
	r := h.send(request, body, header...)
	if r.Status != status {
		h.T.Errorf("%s %s: got %d %s, want %d", request, body, r.Status, r.Body, status)
	}
	return r.Body
}

func TestTokenOfAHead(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	s.expect("alice", "POST /v1/jobs", submissionOf(workerSpec("private", "true"), workerSpec("worker/dispatch-private", "true")), http.StatusOK, "")
	s.expect("alice", "POST /v1/dispatch/private", `{"id": "a"}`, http.StatusOK, "")
	h := startHead(s)
	s.hasRecord("alice", "GRANT_DISPATCH", "team shop: job worker to job head", "allow")

	h.gets(http.StatusOK, "POST /v1/dispatch/worker", `{"id": "a"}`)
	s.hasRecord("head:head", "DISPATCH_JOB", "team shop: job worker, ID a", "allow")
	s.expect("alice", "GET /v1/history/worker/dispatch-a", "", http.StatusOK, `"author":"alice"`)
	h.gets(http.StatusOK, "POST /v1/idle/worker", `{"idle": ["a"]}`)
	tokenIsNarrow(h)

	s.jobs.Kill()
	s.jobs.Start()
	s.userOf("alice").serving("head", 1)
	s.await("alice", "POST /v1/plan", `{}`, http.StatusOK)
	h.gets(http.StatusOK, "POST /v1/jobs", `{"stop": ["worker/dispatch-a"], "purge": true}`)
	h.gets(http.StatusNotFound, "POST /v1/jobs", `{"stop": ["worker/dispatch-none"]}`)

	s.expect("alice", "POST /v1/jobs", `{"stop": ["head"]}`, http.StatusOK, "")
	h.gets(http.StatusUnauthorized, "POST /v1/dispatch/worker", "")
	s.userOf("alice").await("head", "the head has ended", func(s api.Status) bool { return len(s.Instances) == 0 })
	next := startHead(s)
	next.gets(http.StatusOK, "GET /v1/jobs", "")
	h.gets(http.StatusUnauthorized, "GET /v1/jobs", "")
}

func tokenIsNarrow(h tokenHolder) {
	for _, request := range []string{"GET /v1/jobs", "GET /v1/dispatches/worker", "GET /v1/jobs/worker/dispatch-a"} {
		if body := h.gets(http.StatusOK, request, ""); !strings.Contains(body, "worker/dispatch-a") || strings.Contains(body, "private") {
			h.T.Errorf("%s: got %s", request, body)
		}
	}
	for _, name := range []string{"head", "private", "private/dispatch-a", "worker/dispatch-private"} {
		h.gets(http.StatusNotFound, "GET /v1/jobs/"+name, "")
		h.gets(http.StatusNotFound, "GET /v1/dispatches/"+name, "")
		h.gets(http.StatusNotFound, "POST /v1/dispatch/"+name, "")
		h.gets(http.StatusNotFound, "POST /v1/idle/"+name, `{"idle": []}`)
		h.gets(http.StatusNotFound, "POST /v1/jobs", `{"stop": ["`+name+`"]}`)
	}
	for _, body := range []string{
		`{"stop": ["worker"]}`, `{"secrets": {"word": "YQ=="}}`, `{"scale": {"worker/dispatch-a": 2}}`,
		submissionOf(workerSpec("worker", "id")), submissionOf(workerSpec("worker/dispatch-b", "id")), submissionOf(headSpec("private")),
	} {
		h.gets(http.StatusForbidden, "POST /v1/jobs", body)
	}
	own := []string{"GET /v1/jobs", "POST /v1/jobs", "GET /v1/dispatches", "POST /v1/dispatch", "POST /v1/idle"}
	for _, sample := range samples { // every route, including Marathon's
		if !slices.ContainsFunc(own, func(prefix string) bool { return strings.HasPrefix(sample.request, prefix) }) {
			h.gets(http.StatusForbidden, sample.request, sample.body)
		}
	}
	h.gets(http.StatusForbidden, "GET /v1/jobs", "", "Mezzo-Team", "ml")
	if r := cluster.Ask(h.T, "GET", h.Address, "/state", "", nil, "Authorization", "Bearer "+h.token); r.Status != http.StatusUnauthorized {
		h.T.Errorf("the master answers the token with %d", r.Status)
	}
	claims, _ := job.ParseHeadToken(h.token)
	for _, wrong := range []string{h.token + "A", "mezzo-head.", claims.Sign(job.NewState())} {
		tokenHolder{h.governedSite, wrong}.gets(http.StatusUnauthorized, "GET /v1/jobs", "")
	}
}

// A head job uses a token to dispatch workers. That token never grants more than the policies allow.
func TestPoliciesDecideAboutHeads(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	const submit = "POST /v1/jobs"
	s.addRules(`
		deny contains "not that command" if {
			input.action == "dispatch_job"
			"costly" in input.object.commands
			input.subject.principal == "alice"
		}
		deny contains "it must finish" if {
			input.action == "stop_job"
			input.object.dispatch_of == "steady"
		}
		deny contains "no head for that" if "solo" in input.object.dispatches`)
	s.await("alice", "POST /v1/plan", submissionOf(headSpec("steady"), workerSpec("steady", "true")), http.StatusForbidden)
	for _, c := range []struct{ worker, command, reason string }{
		{"worker", "costly", "not that command"}, {"steady", "true", "it must finish"}, {"solo", "true", "no head for that"},
	} {
		s.expect("alice", submit, submissionOf(headSpec(c.worker), workerSpec(c.worker, c.command)), http.StatusForbidden, c.reason)
		s.expect("alice", submit, submissionOf(workerSpec(c.worker, c.command)), http.StatusOK, "")
		s.expect("alice", submit, submissionOf(headSpec(c.worker)), http.StatusForbidden, c.reason)
	}
	deployed := strings.Replace(headSpec("app/worker"), `"head"`, `"app/head"`, 1)
	s.expect("ci", submit, submissionOf(deployed, workerSpec("app/worker", "true")), http.StatusForbidden, "dispatch job app/worker")
	s.expect("alice", submit, submissionOf(headSpec("missing")), http.StatusBadRequest, "no such job with parameter blocks")
	isolated := strings.Replace(headSpec("worker"), `"dispatches"`, `"networks": ["bridge"], "dispatches"`, 1)
	s.expect("alice", "POST /v1/plan", submissionOf(isolated), http.StatusBadRequest, `set networks = ["host"]`)

	// Change the worker job after the policies have approved the head job that dispatches it.
	s.expect("alice", submit, submissionOf(headSpec("worker"), workerSpec("worker", "true")), http.StatusOK, "")
	s.expect("alice", submit, submissionOf(workerSpec("worker", "costly")), http.StatusForbidden, "not that command")
	s.expect("alice", "POST /v1/rollback/worker?version=1", "", http.StatusForbidden, "not that command")
	s.expect("operator", submit, submissionOf(workerSpec("worker", "costly")), http.StatusConflict, "somebody else's head")
	s.expect("operator", "POST /v1/rollback/worker?version=1", "", http.StatusConflict, "somebody else's head")
	s.expect("alice", submit, submissionOf(workerSpec("worker", "id")), http.StatusOK, "")
	s.expect("operator", submit, submissionOf(headSpec("worker"), workerSpec("worker", "date")), http.StatusOK, "")
}
