//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"testing"
)

// The deployer ci may run site and app/*. An alias must not bring it the requests for other names.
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
