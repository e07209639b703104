package clusternet

import (
	"reflect"
	"strings"
	"testing"
)

func TestLabelsSurviveFormatting(t *testing.T) {
	t.Parallel()
	want := Labels{
		Exposures: []Exposure{{5432, TCP, "billing"}, {53, UDP, Everybody}, {1, TCP, "CN=a, O=b/100%"}},
		Routed:    []uint16{80, 65535},
		FrontDoor: []Forward{{80, 8080, TCP}, {443, 8443, TCP}},
	}
	got, err := ParseLabels(map[string]string{
		ExposeLabel: FormatExposures(want.Exposures), RoutedLabel: FormatRouted(want.Routed), FrontDoorLabel: FormatFrontDoor(want.FrontDoor),
		"other": "ignored",
	})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestBadLabels(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ label, value, want string }{
		{ExposeLabel, "5432", "doesn't name a principal"},
		{ExposeLabel, "5432/sctp=a", "tcp or udp"},
		{ExposeLabel, "0=a", "isn't a port"},
		{RoutedLabel, "80,", "isn't a port"},
		{RoutedLabel, "65536", "isn't a port"},
		{RoutedLabel, strings.Repeat("80,", maxItems) + "80", "too many"},
		{PrivateLabel, ";sealed", "needs a network"},
		{PrivateLabel, "a,", "doesn't name a network"},
		{PrivateLabel, "a/intern", "doesn't name a network"},
		{PrivateLabel, "a;seald", "doesn't name a network"},
		{PrivateLabel, strings.Repeat("a,", MaxPrivateNetworks) + "a", "too many"},
		{FrontDoorLabel, "80", "such as 80:8080"},
		{FrontDoorLabel, "80:1, 80:2", "listed twice"},
	} {
		_, err := ParseLabels(map[string]string{c.label: c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.label) {
			t.Errorf("%s = %q: got %v, want %q", c.label, c.value, err, c.want)
		}
	}
}
