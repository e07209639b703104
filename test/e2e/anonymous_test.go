//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A client without credentials can make a request only if allow_anonymous lists it, and the policies allow it for the
// team "mezzo:anonymous".
func TestAnonymousClients(t *testing.T) {
	t.Parallel()
	claimer := cluster.Login{Principal: "anonymous", Secret: "claimers-secret"}
	file := cluster.Write(t, t.TempDir(), "claimer.json", fmt.Sprintf(`{"credentials": [{"principal": %q, "secret": %q}]}`, claimer.Principal, claimer.Secret))
	site := guarded(t)
	site.Agent = site.Master + "\nallow_anonymous = [\"reads\"]"
	site.Master += fmt.Sprintf("\nauthentication \"basic\" {\n credentials_file = %q\n prefix = \"mezzo:\"\n}\nallow_anonymous = [\"frameworks\", \"reads\"]", file)
	site.Policies, site.AgentAuthorizer = t.TempDir(), true
	if err := os.CopyFS(site.Policies, os.DirFS("../../configs/policies")); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, site.Policies, "data.json", `{"admins": ["operator"], "teams": {"mezzo:anonymous": {"roles": ["guests"], "users": ["nobody"]}}}`)
	c := cluster.Start(t, site)

	ops := cluster.Subscribe(t, c, as(operator, "ops"))
	ops.Launch(cluster.Sleeper("ops-runs"))
	ops.Await("ops-runs", mesos.TaskState_TASK_RUNNING)
	ops.StepAside()
	withoutLogin := func(f *cluster.Framework) { f.Login = cluster.Login{} }
	if err := cluster.NewFramework(t, c, as(operator, "ops"), withoutLogin).Subscribe(); err == nil || !strings.Contains(err.Error(), "Not authorized to use role 'ops'") {
		t.Errorf("anonymous in the role ops: %v", err)
	}
	guest := cluster.Subscribe(t, c, as(operator, "guests"), withoutLogin) // it claims to be an administrator
	guest.Launch(cluster.Sleeper("guest-runs"), cluster.Shell("guest-root", "true", cluster.User("root")))
	guest.Await("guest-runs", mesos.TaskState_TASK_RUNNING)
	if s := guest.End("guest-root", "ERROR"); s.GetReason() != mesos.TaskStatus_REASON_TASK_UNAUTHORIZED {
		t.Errorf("anonymous as root: %s: %s", s.GetReason(), s.GetMessage())
	}

	for _, address := range []string{c.Address, c.Agents[0].Address} {
		r := cluster.Ask(t, http.MethodGet, address, "/state", "", nil)
		if r.Status != http.StatusOK || !strings.Contains(r.Body, "guest-runs") || strings.Contains(r.Body, "ops-runs") {
			t.Errorf("%s/state: %d %s", address, r.Status, r.Body)
		}
		for _, path := range []string{"/api/v1", "/plugins/reload", "/logging/toggle"} {
			if r := cluster.Ask(t, http.MethodPost, address, path, "", nil); r.Status != http.StatusUnauthorized {
				t.Errorf("%s%s: %d %s", address, path, r.Status, r.Body)
			}
		}
	}
	for _, header := range [][]string{claimer.Header(), cluster.Login{Principal: "operator", Secret: "wrong"}.Header(), {"Authorization", "Bearer x"}} {
		if r := cluster.Ask(t, http.MethodGet, c.Address, "/state", "", nil, header...); r.Status != http.StatusUnauthorized {
			t.Errorf("/state with %q: %d %s", header, r.Status, r.Body)
		}
	}
}
