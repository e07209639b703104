//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// sharesPolicy hides the role "secret", and the frameworks whose names begin with "private".
const sharesPolicy = `package mezzo.authz
default allow := true
deny contains "hidden role" if {
	input.action == "view_role"
	input.object.name == "secret"
}
deny contains "hidden framework" if {
	input.action == "view_framework"
	startswith(input.object.name, "private")
}`

// runAndWait subscribes a framework that runs one task, and then requests more CPUs than the cluster has.
func runAndWait(t *testing.T, c *cluster.Cluster, name, role string) {
	t.Helper()
	f := cluster.Subscribe(t, c, cluster.With(func(info *mesos.FrameworkInfo) {
		info.Name, info.Roles = &name, []string{role}
	}), cluster.Capable(mesos.FrameworkInfo_Capability_MULTI_ROLE))
	f.Run(cluster.Sleeper(name))
	f.StepAside()
	f.MustSend(&scheduler.Call{Type: scheduler.Call_REQUEST.Enum(), Request: &scheduler.Call_Request{
		Requests: []*mesos.Request{{Resources: []*mesos.Resource{cluster.Scalar("cpus", 1000)}}},
	}})
}

func TestSharesAndUsageFollowThePolicies(t *testing.T) {
	t.Parallel()
	policies := t.TempDir()
	cluster.Write(t, policies, "authz.rego", sharesPolicy)
	c := cluster.Start(t, cluster.Site{Policies: policies, NoIsolator: true, Allocator: "config { record_usage = true }"})
	runAndWait(t, c, "in-secret", "secret")
	runAndWait(t, c, "private-1", "dev")
	runAndWait(t, c, "private-2", "dev")
	runAndWait(t, c, "public", "dev")
	awaitText(t, func() string {
		var shares client.Shares
		got := []any{c.Get("/shares", &shares), shares.Allocator, len(shares.Frameworks)}
		for _, s := range shares.Roles {
			got = append(got, s.Role)
			for _, w := range s.Waiters {
				got = append(got, shares.Frameworks[w.Framework], w.Wants["cpus"])
			}
		}
		return fmt.Sprintln(got...)
	}, `^<nil> drf 1 dev public 1000\n`)
	awaitText(t, func() string {
		var usage allocator.Usage
		err := c.Get("/usage", &usage)
		var got []string
		for _, r := range usage.Records {
			got = append(got, fmt.Sprint(r.Role, " ", r.Framework, " ", r.Hours["cpus"] > 0))
		}
		slices.Sort(got)
		return fmt.Sprint(err, got)
	}, `^<nil> \[dev \(hidden\) true dev public true\]$`)
	for _, query := range []string{"since=yesterday", "until=5", "step=-1h", "step=1d", "since=2999-01-01T00:00:00Z"} {
		name, _, _ := strings.Cut(query, "=")
		if r := cluster.Ask(t, http.MethodGet, c.Address, "/usage?"+query, "", nil); r.Status != http.StatusBadRequest || !strings.Contains(r.Body, name+" must be") {
			t.Errorf("%s: got %d %s", query, r.Status, r.Body)
		}
	}
}
