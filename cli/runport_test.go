package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestPortFlags(t *testing.T) {
	t.Parallel()
	bridge := []string{"bridge"}
	for _, c := range []struct {
		networks []string
		flags    string
		want     []client.Port
		says     string
	}{
		{nil, "31000 0/udp", []client.Port{{Agent: 31000, Container: 31000, Protocol: "tcp"}, {Protocol: "udp"}}, ""},
		{bridge, "80 31000:53/udp", []client.Port{{Container: 80, Protocol: "tcp"}, {Agent: 31000, Container: 53, Protocol: "udp"}}, ""},
		{nil, "31000:80", nil, "needs a network"},
		{bridge, "31000:80 31000:81", nil, "twice"},
		{bridge, "65536", nil, "must be"},
		{bridge, "80/sctp", nil, "must be"},
		{bridge, "127.0.0.1:1:2", nil, "must be"},
	} {
		got, err := (&runFlags{networks: c.networks, ports: strings.Fields(c.flags)}).parsePorts()
		if !slices.Equal(got, c.want) || (err == nil) != (c.says == "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: got %v, %v", c.flags, got, err)
		}
	}
}

func TestJobNeedsItsPortsInTheOffer(t *testing.T) {
	t.Parallel()
	offer := func(role string) *framework.Offer {
		return &framework.Offer{Offer: &mesos.Offer{AllocationInfo: &mesos.Resource_AllocationInfo{Role: new("eng/web")}, Resources: []*mesos.Resource{{
			Name: new("ports"), Reservations: []*mesos.Resource_ReservationInfo{{Role: &role}},
			Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{{Begin: new(uint64(7)), End: new(uint64(8))}}},
		}}}}
	}
	for _, c := range []struct {
		reservedFor string
		ports       []client.Port
		fits        bool
	}{
		{"eng", []client.Port{{}, {Agent: 7}, {Agent: 7, Protocol: "udp"}}, true},
		{"eng", []client.Port{{}, {}, {}}, false},
		{"eng", []client.Port{{Agent: 9}}, false},
		{"ops", []client.Port{{}}, false},
	} {
		if got := (client.Job{Ports: c.ports}).Fits(offer(c.reservedFor)); got != c.fits {
			t.Errorf("%v from ports of %s: got %t", c.ports, c.reservedFor, got)
		}
	}
}

func TestImageAsksForItsUser(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags *runFlags
		asks  bool
	}{
		"image":          {&runFlags{image: "app"}, true},
		"image and user": {&runFlags{image: "app", user: "1000:1000"}, true},
		"no image":       {&runFlags{user: "web"}, false},
		"turned off":     {&runFlags{image: "app", labels: []string{"image_user=false"}}, false},
		"MPI":            {&runFlags{image: "app", ignoreImageUser: true}, false},
	} {
		task, err := c.flags.task([]string{"true"})
		if err != nil || asksForImageUser(task) != c.asks || task.GetCommand().GetUser() != c.flags.user {
			t.Errorf("%s: got %v, %v", name, task, err)
		}
	}
}
