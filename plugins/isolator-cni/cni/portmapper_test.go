//go:build linux

package cni

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func (f *fixture) mesosBridge() {
	f.t.Helper()
	f.write(0o644, fmt.Sprintf(`{"name": "mesos-bridge", "type": "mesos-cni-port-mapper", "chain": "OLD", "excludeDevices": ["test%[1]dx0"],
"delegate": {"type": "bridge", "bridge": "test%[1]dx0", "isGateway": true, "ipam": {"type": "host-local", "dataDir": %[2]q, "subnet": "%[3]s.0/24"}}}`,
		f.n, f.path("leases"), f.subnet(0)), "networks", "old.conf")
}

// A network that's configured for Mesos's port mapper works even if that program isn't installed. Tasks in bridge mode use it.
func TestMesosBridge(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.mesosBridge()
	f.config.DNS = []DNS{{Networks: []string{"bridge"}, Nameservers: []string{"192.0.2.53"}}}
	f.restart()
	server, client := f.spec("mapper-server", "bridge"), f.spec("mapper-client", "mesos-bridge")
	server.Networks[0].Ports = []isolator.PortMapping{{HostPort: 18471, ContainerPort: 80, Protocol: "tcp"}}
	for n, s := range []isolator.Spec{server, client} {
		want := []isolator.NetworkAddresses{{Network: s.Networks[0].Name, Addresses: []string{fmt.Sprint(f.subnet(0), ".", n+2)}}}
		if got := f.prepare(s).Networks; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	f.greet(server, 80)
	f.inside(client, hears(f.subnet(0)+".2:80", "mapper-server"))
	if err := hears(f.subnet(0)+".1:18471", "mapper-server")(); err != nil {
		t.Errorf("from the machine: %v", err)
	}
	if rules, err := exec.Command("iptables-save").Output(); !strings.Contains(string(rules), fmt.Sprintf("! -i test%dx0", f.n)) {
		t.Errorf("the device isn't excluded: %v\n%s", err, rules)
	}
	if text, err := os.ReadFile(f.i.folder(server.Container) + "/resolv.conf"); !strings.Contains(string(text), "192.0.2.53") {
		t.Errorf("resolv.conf: %q, %v", text, err)
	}
	f.restart()
	f.cleanup(server)
	f.cleanup(client)
	f.wantNothingLeft("mapper-server", "mapper-client")
}

func TestMesosBridgeOnlyStandsIn(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	expect := func(want string, networks ...string) {
		t.Helper()
		all, err := f.i.plan(f.spec("c", networks...).Networks)
		got := fmt.Sprint(err)
		if err == nil {
			got = string(all[0].Config)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", networks, got, want)
		}
	}
	f.mesosBridge()
	expect(`"mesos-bridge" twice`, "bridge", "mesos-bridge")
	f.write(0o644, "{", "networks", "bridge.conflist")
	expect(`no valid configuration of network "bridge"`, "bridge")
	f.bridge("bridge", 1)
	expect(f.subnet(1), "bridge")
	f.network("lonely", map[string]any{"type": mesosPortMapper})
	expect("needs a delegate", "lonely")

	f.plugin(mesosPortMapper, "exit 1")
	expect(`"type":"portmap"`, "mesos-bridge")
	f.config.PluginDirs = slices.DeleteFunc(f.config.PluginDirs, func(dir string) bool { return dir == debianPlugins })
	f.restart()
	expect(`"type":"mesos-cni-port-mapper"`, "mesos-bridge")
}
