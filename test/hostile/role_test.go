//go:build linux

package hostile

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// inRole is like as, with another role.
func inRole(who cluster.Login, role string) cluster.Option {
	return func(f *cluster.Framework) {
		as(who)(f)
		f.Info.Role = &role
		cluster.Capable(mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT)(f)
	}
}

// A framework's roles are checked when it subscribes, and it can stay subscribed for months. If the operator gives one of them to another
// team in the meantime, the first team must lose the role's volumes.
func TestRoleGivenToAnotherTeam(t *testing.T) {
	t.Parallel()
	c := configure(t, cluster.Site{Allocator: `config { allocation_interval = "20ms" }`})
	giveRoles(t, c, "shop", "db")
	c.Start()
	space := cluster.Disk(10, "db")
	space.Reservations[0].Principal = &mallory.Principal
	orders := cluster.Volume("orders", space)
	orders.Disk.Persistence.Principal = &mallory.Principal
	former := cluster.Subscribe(t, c, inRole(mallory, "db"))
	former.MustOperate(former.OfferWith(), cluster.Reserve(space), cluster.Create(orders))
	former.StepAside()

	giveRoles(t, c, "db", "mallory")
	reloadPolicies(t, c)
	owner := cluster.Subscribe(t, c, inRole(shop, "db"))
	owner.Operate(owner.OfferWith(orders), cluster.Launch(cluster.Shell("write", "echo private >orders/file", cluster.Using(orders))))
	owner.End("write", "STARTING RUNNING FINISHED")
	owner.Teardown()

	former.StepBack()
	former.Operate(former.OfferWith(orders), cluster.Launch(cluster.Shell("read", "grep private orders/file", cluster.Using(orders))))
	last := former.AwaitStatus("read", "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if last.GetReason() != mesos.TaskStatus_REASON_TASK_UNAUTHORIZED || !strings.Contains(last.GetMessage(), "no longer has this role") {
		t.Errorf("the former team's task ends with %s: %s", last.GetState(), last.GetMessage())
	}
	destroy, err := proto.Marshal(&operator.Call{Type: operator.Call_DESTROY_VOLUMES.Enum(), DestroyVolumes: &operator.Call_DestroyVolumes{
		AgentId: last.GetAgentId(), Volumes: []*mesos.Resource{orders},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if r := cluster.Ask(t, http.MethodPost, c.Address, "/api/v1", cluster.Protobuf.Media, destroy, mallory.Header()...); r.Status != http.StatusForbidden {
		t.Errorf("the former team's DESTROY_VOLUMES gets %d %s", r.Status, r.Body)
	}
}

// A role gives access to its secrets and volumes, so a team must not get another team's role just because it's below its own.
func TestRoleBelowAnotherTeams(t *testing.T) {
	t.Parallel()
	c := configure(t, cluster.Site{})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"shop": {"roles": ["eng/shop"], "users": ["nobody"]}, "mallory": {"roles": ["eng"], "users": ["nobody"]}}}`)
	c.Start()
	run := func(who cluster.Login, role string) cluster.Result {
		return c.MezzoAs(who, "run", "--user", "nobody", "--role", role, "--", "true")
	}
	for _, role := range []string{"eng/shop", "eng/shop/blue"} {
		if r := run(mallory, role); !strings.Contains(r.Stderr, "belongs to another team") {
			t.Errorf("the other team in %s: %s", role, r)
		}
		if r := run(shop, role); r.Status != 0 {
			t.Errorf("the owner in %s: %s", role, r)
		}
	}
	if r := run(mallory, "eng/shopping"); r.Status != 0 {
		t.Errorf("a role that no other team has: %s", r)
	}
}

// The manual has a rule that lets teams divide their roles. It must not let them change anything that affects another team's offers.
func TestTeamsDivideTheirRoles(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", "reference", "allocation.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rule, _ := strings.Cut(string(guide), "```rego\n")
	rule, _, _ = strings.Cut(rule, "```")
	c := configure(t, cluster.Site{})
	cluster.Write(t, c.Site.Policies, "quota.rego", "package mezzo.authz\n\n"+rule)
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"shop": {"roles": ["eng/shop", "eng/eu/shop"]}, "mallory": {"roles": ["eng", "eng/tools"]}}}`)
	c.Start()
	expect := func(call, role string, want int) {
		body := fmt.Appendf(nil, call, role)
		if r := cluster.Ask(t, http.MethodPost, c.Address, "/api/v1", cluster.JSON.Media, body, mallory.Header()...); r.Status != want {
			t.Errorf("%s: got %d %s, want %d", body, r.Status, r.Body, want)
		}
	}
	for role, want := range map[string]int{
		"eng/tools/a": http.StatusOK, "eng/tools": http.StatusForbidden, "eng": http.StatusForbidden, "eng/shop": http.StatusForbidden,
		"eng/shop/blue": http.StatusForbidden, "eng/eu": http.StatusForbidden, "eng/eu/tools": http.StatusForbidden,
	} {
		expect(`{"type":"UPDATE_WEIGHTS","update_weights":{"weight_infos":[{"role":%q,"weight":0.01}]}}`, role, want)
		expect(`{"type":"UPDATE_QUOTA","update_quota":{"quota_configs":[{"role":%q,"guarantees":{"cpus":{"value":1}}}]}}`, role, http.StatusForbidden)
	}
}

// A task that is still running must not get the secrets of the role's next team through a session.
func TestSessionInRoleGivenToAnotherTeam(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	c := configure(t, cluster.Site{Isolators: func(c *cluster.Cluster) string {
		return c.Plugin("secret", "files", fmt.Sprintf("config { folder = %q }", folder))
	}})
	giveRoles(t, c, "shop", "db")
	c.Start()
	if err := os.Mkdir(filepath.Join(folder, "db"), 0o755); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, filepath.Join(folder, "db"), "password", "private")
	former := cluster.Subscribe(t, c, inRole(mallory, "db"))
	former.Run(cluster.Sleeper("old"))
	const read = `"command":{"value":"true","environment":{"variables":[
		{"name":"S","type":"SECRET","secret":{"type":"REFERENCE","reference":{"name":"password"}}}]}}`
	api := cluster.AgentAPI{T: t, Address: c.Agents[0].Address, Header: mallory.Header()}
	api.Must(cluster.ContainerCall(launchSession, former.ContainerOf("old")+".before", read), http.StatusOK, "")

	giveRoles(t, c, "db", "mallory")
	reloadPolicies(t, c)
	api.Must(cluster.ContainerCall(launchSession, former.ContainerOf("old")+".after", read), http.StatusForbidden, "no longer has this role")
	api.Must(cluster.ContainerCall(launchSession, former.ContainerOf("old")+".plain", cluster.Running("true")), http.StatusOK, "")
}

// giveRoles writes policies in which each team has one role.
func giveRoles(t *testing.T, c *cluster.Cluster, shops, mallorys string) {
	t.Helper()
	cluster.Write(t, c.Site.Policies, "data.json", fmt.Sprintf(`{"admins": ["operator"], "teams": {
		"shop": {"roles": [%q], "users": ["nobody"]}, "mallory": {"roles": [%q], "users": ["nobody"], "reserve": true}}}`, shops, mallorys))
}

// reloadPolicies makes the master and the first agent read their policies again.
func reloadPolicies(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, address := range []string{c.Address, c.Agents[0].Address} {
		if r := cluster.Ask(t, http.MethodPost, address, "/plugins/reload?kind=authorizer&name=opa", "", nil, c.Site.Operator.Header()...); r.Status != http.StatusOK {
			t.Fatalf("reload: %d %s", r.Status, r.Body)
		}
	}
}
