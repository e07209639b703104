package netlabel

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

func TestLabelsSurviveFormatting(t *testing.T) {
	t.Parallel()
	want := Labels{
		Exposures: []clusternet.Exposure{
			{Port: 5432, Protocol: clusternet.TCP, Principal: "billing"},
			{Port: 53, Protocol: clusternet.UDP, Principal: clusternet.Everybody},
			{Port: 1, Protocol: clusternet.TCP, Principal: "CN=a, O=b/100%"},
		},
		Routed: []uint16{80, 65535},
		FrontDoor: []clusternet.Forward{
			{MachinePort: 80, ContainerPort: 8080, Protocol: clusternet.TCP},
			{MachinePort: 443, ContainerPort: 8443, Protocol: clusternet.TCP},
		},
	}
	got, err := ParseLabels(map[string]string{
		clusternet.ExposeLabel: FormatExposures(want.Exposures), clusternet.RoutedLabel: FormatRouted(want.Routed),
		clusternet.FrontDoorLabel: FormatFrontDoor(want.FrontDoor), "other": "ignored",
	})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestBadLabels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ label, value, want string }{
		{clusternet.ExposeLabel, "5432", "doesn't name a principal"},
		{clusternet.ExposeLabel, "5432/sctp=a", "tcp or udp"},
		{clusternet.ExposeLabel, "0=a", "isn't a port"},
		{clusternet.RoutedLabel, "80,", "isn't a port"},
		{clusternet.RoutedLabel, "65536", "isn't a port"},
		{clusternet.RoutedLabel, strings.Repeat("80,", clusternet.MaxEntries) + "80", "too many"},
		{clusternet.PrivateLabel, ";sealed", "needs a network"},
		{clusternet.PrivateLabel, "a,", "doesn't name a network"},
		{clusternet.PrivateLabel, "a/intern", "doesn't name a network"},
		{clusternet.PrivateLabel, "a;seald", "doesn't name a network"},
		{clusternet.PrivateLabel, strings.Repeat("a,", clusternet.MaxPrivateNetworks) + "a", "too many"},
		{clusternet.FrontDoorLabel, "80", "such as 80:8080"},
		{clusternet.FrontDoorLabel, "80:1, 80:2", "listed twice"},
	} {
		_, err := ParseLabels(map[string]string{c.label: c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.label) {
			t.Errorf("%s = %q: got %v, want %q", c.label, c.value, err, c.want)
		}
	}
}

func TestPrivateNetworksSurviveFormatting(t *testing.T) {
	t.Parallel()
	private := clusternet.Private{
		Networks: []clusternet.PrivateNetwork{{Name: "a/internal;sealed, b"}, {Name: "back", Internal: true}}, Sealed: true,
	}
	for _, routed := range [][]uint16{nil, {80, 81}} {
		labels := map[string]string{clusternet.RoutedLabel: FormatRouted(routed)}
		private.AddTo(labels)
		private.AddTo(labels)
		got, err := ParseLabels(labels)
		if want := (Labels{Routed: routed, Private: private}); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
		if _, err := clusternet.ParseList(labels[clusternet.RoutedLabel], parsePort); err == nil {
			t.Errorf("a plugin that knows no private networks would accept %v", labels)
		}
	}
}
