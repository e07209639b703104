package compose_test

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
)

func TestHostAddresses(t *testing.T) {
	t.Parallel()
	for ports, want := range map[string][]string{
		"'192.0.2.7:81:80'":                        {"192.0.2.7"},
		"'192.0.2.8:81:80', '192.0.2.7:81:80'":     {"192.0.2.7,192.0.2.8"},
		"'192.0.2.7:81:80', '127.0.0.1:81:80'":     {"192.0.2.7"},
		"'192.0.2.7:81:80', '81:80'":               {""},
		"'192.0.2.7:81:80', '82:80'":               {"192.0.2.7", ""},
		"'192.0.2.7:53:53', '192.0.2.7:53:53/udp'": {"192.0.2.7"},
		"'[2001:db8::1]:81:80'":                    nil,
	} {
		var got []string
		for _, p := range mustLoad(t, files{"compose.yaml": web("ports: [" + ports + "]")}, compose.Options{}).Jobs[0].Task.Ports {
			got = append(got, p.HostIP)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", ports, got, want)
		}
	}
	if _, err := load(t, files{"compose.yaml": web("ports: ['192.0.2.7:53:53', '53:53/udp']")}, compose.Options{}); err == nil {
		t.Error("TCP at one address was merged with UDP at all")
	}
}

func TestPreviewPublishesNoWayAroundItsPassword(t *testing.T) {
	t.Parallel()
	for protection, private := range map[string]bool{"": false, ", allow: [192.0.2.0/24]": true} {
		file := web("ports: ['80:8000']\nx-mezzo: {route: {host: shop.example.com, port: 8000" + protection + "}}")
		ports := mustLoad(t, files{"compose.yaml": file}, compose.Options{Name: "pr-1", Preview: true}).Jobs[0].Task.Ports
		if len(ports) != 1 || ports[0].Private != private {
			t.Errorf("with %q: got %+v", protection, ports)
		}
	}
}

func TestAllowWithoutEntriesIsRefused(t *testing.T) {
	t.Parallel()
	file := web("x-mezzo: {route: {host: shop.example.com, port: 8000, allow: null}}")
	if p, err := compose.Load(t.Context(), compose.Options{Name: "shop", Files: []string{"-"}, Stdin: []byte(file)}); err == nil {
		t.Errorf("got the routes %+v", p.Jobs[0].Routes)
	}
}
