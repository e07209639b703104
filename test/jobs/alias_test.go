//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"testing"
)

// The deployer "ci" may run only the jobs named "site" and "app/*". It must not be able to receive requests meant for other jobs
// by giving its own jobs an alias.
func TestAliasesAreDecidedLikeNames(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	body := func(name, alias string) string {
		return fmt.Sprintf(`{"jobs": [{"name": %q, "count": 0, "aliases": [%q], "task": {"command": "true"}}]}`, name, alias)
	}
	const submit = "POST /v1/jobs"
	s.expect("ci", submit, body("site", "my_db"), http.StatusForbidden, "its alias my_db needs the right to run job my-db")
	s.expect("ci", submit, body("site", "api.example.com"), http.StatusForbidden, "job com/example/api")
	s.expect("ci", "POST /v1/plan", body("site", "my_db"), http.StatusOK, "its alias my_db needs")
	s.expect("ci", submit, body("app/web", "my_db"), http.StatusOK, "")

	t.Log("it keeps an alias that a member has given, but can't bring back one that was taken away")
	s.expect("alice", submit, body("site", "old"), http.StatusOK, "")
	s.expect("alice", submit, body("site", "www"), http.StatusOK, "")
	s.expect("ci", submit, body("site", "www"), http.StatusOK, "")
	s.expect("ci", "POST /v1/rollback/site", `{"version": 1}`, http.StatusForbidden, "its alias old needs")

	t.Log("it can't share the alias of a job that isn't its own")
	s.expect("alice", submit, body("blog", "site"), http.StatusOK, "")
	s.expect("ci", submit, body("site", "site"), http.StatusForbidden, "the right to run job blog")
}

func TestRequestsDoNotMultiplyTheirLists(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	many := func(format string) string {
		specs := make([]string, 1000)
		for n := range specs {
			specs[n] = fmt.Sprintf(format, n)
		}
		return submissionOf(specs...)
	}
	const rest = `"count": 0, "aliases": ["db"], "task": {"command": "true"}}`
	s.expect("alice", "POST /v1/jobs", many(`{"name": "old%d", `+rest), http.StatusOK, "")
	s.expect("alice", "POST /v1/plan", many(`{"name": "new%d", `+rest), http.StatusOK, "new999")
	heads := many(`{"name": "head%d", "task": {"command": "true", "dispatches": ["a%[1]d", "b%[1]d"]}}`)
	s.expect("alice", "POST /v1/plan", heads, http.StatusBadRequest, "at most 1000 jobs")
	if peak := s.jobs.PeakMemory(); peak > 256 {
		t.Errorf("the scheduler has needed %d MB", peak)
	}
}
