//go:build linux

package hostile

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func window(machines string) string {
	return `{"windows":[{"unavailability":{"start":{"nanoseconds":1}},"machine_ids":[` + machines + `]}]}`
}

// A large schedule holds up nobody, and neither do tenants who read it or try to change it.
func TestMaintenance(t *testing.T) {
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	admin, f := cluster.NewFramework(t, c, as(c.Site.Operator)), cluster.Subscribe(t, c, as(mallory))
	machines := list(20_000, `{"hostname":"node-%d.example"}`)
	for _, one := range []struct {
		who              *cluster.Framework
		path, body, want string
	}{
		{admin, "/maintenance/schedule", window(list(50_000, `{"hostname":"%d.`+strings.Repeat("x", 70)+`"}`)), "200"},
		{admin, "/maintenance/schedule", window(machines), "200"},
		{f, "/maintenance/schedule", "{}", "403"},
		{f, "/machine/down", "[" + machines + "]", "403"},
		{f, "/machine/down", "[" + list(5_000_000, "{}") + "]", "413"},
		{f, "/maintenance/add", window(list(50_001, `{"hostname":"%d"}`)), "400"},
		{f, "/maintenance/add", window(`{"hostname":"` + megabytes(15) + `"}`), "400"},
		{f, "/maintenance/status", "", "200"},
		{f, "/drain/status?agent=x", "", "200"},
		{f, "", strings.ReplaceAll(ofFramework(`"ACCEPT_INVERSE_OFFERS","accept_inverse_offers":{"inverse_offer_ids":[`+
			list(80_000, `{"value":"x%d"}`)+`]}`), "$framework", f.ID.GetValue()), "202"},
	} {
		b.endures(func() {
			if got := post(one.who, one.path, one.body); !strings.HasPrefix(got, one.want) {
				t.Errorf("%s %.50s: got %s, want %s", one.path, one.body, got, one.want)
			}
		})
	}
	f.Disconnect()
	b.getsOffers()
}
