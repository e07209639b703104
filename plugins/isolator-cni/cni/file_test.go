//go:build linux

package cni

import (
	"os"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// fileOf returns what a container sees at a path.
func fileOf(t *testing.T, p isolator.Plan, path string) string {
	t.Helper()
	for _, m := range p.Mounts {
		if m.Destination == path {
			b, err := os.ReadFile(m.Source)
			if err != nil {
				t.Fatal(err)
			}
			return string(b)
		}
	}
	t.Fatalf("the plan doesn't mount %s: %+v", path, p.Mounts)
	return ""
}

// The DNS servers of CNI plugins come before the configured ones, and those before the machine's.
func TestFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.DNS = []DNS{
		{Networks: []string{"other"}, Nameservers: []string{"10.0.0.9"}},
		{Networks: []string{"configured", "returned"}, Nameservers: []string{"10.0.0.1"}, Search: []string{"example.org", "example.com"}, Options: []string{"ndots:2"}},
	}
	f.restart()
	f.bridge("plain", 0)
	f.network("configured", map[string]any{"type": "dns", "servers": ""})
	f.network("returned", map[string]any{"type": "dns", "servers": "10.0.0.2"})
	f.plugin("dns", `grep -q '"servers":""' && echo '{"cniVersion": "1.0.0"}' || echo '{"cniVersion": "1.0.0", "dns": {"nameservers": ["10.0.0.2"], "domain": "returned"}}'`)
	if err := (netns.Files{}).Write(f.dir); err != nil {
		t.Fatal(err)
	}
	machine, err := os.ReadFile(f.path("resolv.conf"))
	if err != nil {
		t.Fatal(err)
	}
	configured := "search example.org example.com\nnameserver 10.0.0.1\noptions ndots:2\n"
	for name, tt := range map[string]struct {
		networks []string
		want     string
	}{
		"files-machine":    {[]string{"plain"}, string(machine)},
		"files-configured": {[]string{"plain", "configured"}, configured},
		"files-returned":   {[]string{"returned"}, "domain returned\nnameserver 10.0.0.2\n"},
		"files-both":       {[]string{"returned", "configured"}, "domain returned\nsearch example.org example.com\nnameserver 10.0.0.2\nnameserver 10.0.0.1\noptions ndots:2\n"},
	} {
		s := f.spec(name, tt.networks...)
		s.RootFS = []isolator.Mount{{Destination: "/"}}
		plan := f.prepare(s)
		if got := fileOf(t, plan, "/etc/resolv.conf"); got != tt.want {
			t.Errorf("%s: resolv.conf is %q, want %q", name, got, tt.want)
		}
		if got := fileOf(t, plan, "/etc/hostname"); got != name+"\n" || plan.Hostname != name {
			t.Errorf("%s: hostname is %q and %q", name, got, plan.Hostname)
		}
		hosts := "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n"
		if tt.networks[0] == "plain" {
			hosts += plan.Networks[0].Addresses[0] + " " + name + "\n"
		}
		if got := fileOf(t, plan, "/etc/hosts"); got != hosts {
			t.Errorf("%s: hosts is %q, want %q", name, got, hosts)
		}
		if err := plan.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		f.cleanup(s)
	}
	named := f.spec("files-named", "plain")
	named.Hostname = "db.example.org"
	if plan := f.prepare(named); plan.Hostname != "db.example.org" || !strings.HasSuffix(fileOf(t, plan, "/etc/hosts"), " db.example.org\n") {
		t.Errorf("with a name: %+v", plan)
	}
	f.cleanup(named)
}
