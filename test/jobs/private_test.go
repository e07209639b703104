//go:build linux

package jobs

import (
	"fmt"
	"net/http"
	"testing"
)

// The deployer "ci" may run only the jobs named "site" and "app/*". It must not be able to enter another project's own network.
func TestJoiningAnotherGroupsNetworkNeedsItsRights(t *testing.T) {
	t.Parallel()
	s := startGovernedSite(t)
	body := func(name, network string) string {
		return fmt.Sprintf(`{"jobs": [{"name": %q, "count": 0, "task": {"command": "true", "private_network": [%s]}}]}`, name, network)
	}
	const submit, back, edge = "POST /v1/jobs", `{"name": "shop_back", "shared": true}`, `{"name": "shop_edge", "shared": true}`
	s.expect("alice", submit, body("shop/db", `{"name": "back", "internal": true}, `+edge), http.StatusOK, "")
	s.expect("ci", submit, body("app/web", back), http.StatusForbidden, "the network shop_back belongs to jobs that you may not run")
	s.expect("ci", submit, body("app/web", edge), http.StatusOK, "")
	s.expect("ci", submit, body("site", `{"name": "a", "aliases": ["my_db"]}`), http.StatusForbidden, "its alias my_db needs")

	t.Log("it keeps a network that a member has given")
	s.expect("alice", submit, body("app/web", back), http.StatusOK, "")
	s.expect("ci", submit, body("app/web", back), http.StatusOK, "")
}
