//go:build linux

package hostile

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A role is offered what is reserved for the roles above it. Its team must not keep that for good, or it could get another team's disks.
func TestReservationsOfTheRoleAbove(t *testing.T) {
	t.Parallel()
	c := configure(t, cluster.Site{Allocator: `config { allocation_interval = "20ms" }`})
	cluster.Write(t, c.Site.Policies, "data.json", `{"admins": ["operator"], "teams": {
		"shop": {"roles": ["eng"], "users": ["nobody"], "reserve": true}, "mallory": {"roles": ["eng/web"], "users": ["nobody"], "reserve": true}}}`)
	c.Start()
	disk := func(mb float64, roles ...string) []*mesos.Resource {
		r := cluster.Disk(mb, roles...)
		for _, v := range r.GetReservations() {
			if v.Principal = &shop.Principal; strings.HasPrefix(v.GetRole(), "eng/web") {
				v.Principal = &mallory.Principal
			}
		}
		return []*mesos.Resource{r}
	}
	owner := cluster.Subscribe(t, c, inRole(shop, "eng"))
	owner.MustOperate(owner.OfferWith(), cluster.Reserve(disk(100, "eng")...))
	owner.Teardown()

	f := cluster.Subscribe(t, c, inRole(mallory, "eng/web"))
	offer := f.OfferWith(disk(100, "eng")...)
	if s := f.Operate(offer, cluster.Reserve(disk(10, "eng", "eng/web")...))[0]; !strings.Contains(s.GetMessage(), "reservations of its own roles") {
		t.Errorf("RESERVE ends with %s: %s", s.GetState(), s.GetMessage())
	}
	f.Teardown()

	reserve := func(from, to []*mesos.Resource) *operator.Call {
		return &operator.Call{Type: operator.Call_RESERVE_RESOURCES.Enum(), ReserveResources: &operator.Call_ReserveResources{
			AgentId: offer.GetAgentId(), Source: from, Resources: to,
		}}
	}
	unreserve := &operator.Call{Type: operator.Call_UNRESERVE_RESOURCES.Enum(), UnreserveResources: &operator.Call_UnreserveResources{
		AgentId: offer.GetAgentId(), Resources: disk(10, "eng"),
	}}
	for _, try := range []struct {
		name string
		who  cluster.Login
		call *operator.Call
		want int
	}{
		{"refine", mallory, reserve(nil, disk(10, "eng", "eng/web")), http.StatusForbidden},
		{"refine a source", mallory, reserve(disk(10, "eng"), disk(10, "eng", "eng/web")), http.StatusForbidden},
		{"refine a source twice", mallory, reserve(disk(10, "eng"), disk(10, "eng", "eng/web", "eng/web/blue")), http.StatusForbidden},
		{"replace a source", mallory, reserve(disk(10, "eng"), disk(10, "eng/web")), http.StatusForbidden},
		{"unreserve", mallory, unreserve, http.StatusForbidden},
		{"reserve what is free", mallory, reserve(nil, disk(10, "eng/web")), http.StatusAccepted},
		{"refine its own", mallory, reserve(nil, disk(10, "eng/web", "eng/web/blue")), http.StatusAccepted},
		{"refine its own", shop, reserve(nil, disk(10, "eng", "eng/tools")), http.StatusAccepted},
	} {
		body, err := proto.Marshal(try.call)
		if err != nil {
			t.Fatal(err)
		}
		if r := cluster.Ask(t, http.MethodPost, c.Address, "/api/v1", cluster.Protobuf.Media, body, try.who.Header()...); r.Status != try.want {
			t.Errorf("%s, as %s: got %d %s, want %d", try.name, try.who.Principal, r.Status, r.Body, try.want)
		}
	}
}
