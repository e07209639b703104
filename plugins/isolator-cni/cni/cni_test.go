//go:build linux

package cni

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// hears returns a function that checks who answers at an address.
func hears(address, want string) func() error {
	return func() error {
		c, err := net.DialTimeout("tcp4", address, 5*time.Second)
		if err != nil {
			return err
		}
		defer c.Close()
		b, err := io.ReadAll(c)
		if string(b) != want {
			return fmt.Errorf("%q answers at %s, want %q; %w", b, address, want, err)
		}
		return nil
	}
}

// Two containers on a bridge reach each other, and a port of the machine leads to one of them.
func TestBridge(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0, map[string]any{"type": "portmap", "capabilities": map[string]bool{"portMappings": true}}, map[string]any{"type": "firewall"})
	f.bridge("red", 1)
	server, client := f.spec("bridge-server", "blue", "red"), f.spec("bridge-client", "blue")
	server.Networks[0].Ports = []isolator.PortMapping{{HostPort: 18080, ContainerPort: 80, Protocol: "tcp"}}
	plan := f.prepare(server)
	want := []isolator.NetworkAddresses{
		{Network: "blue", Addresses: []string{f.subnet(0) + ".2"}}, {Network: "red", Addresses: []string{f.subnet(1) + ".2"}},
	}
	if fmt.Sprint(plan.Networks) != fmt.Sprint(want) {
		t.Errorf("addresses: %v, want %v", plan.Networks, want)
	}
	f.prepare(client)
	f.greet(server, 80)
	f.inside(client, hears(f.subnet(0)+".2:80", "bridge-server"))
	f.inside(client, hears(f.subnet(0)+".1:18080", "bridge-server"))
	if err := hears(f.subnet(0)+".1:18080", "bridge-server")(); err != nil {
		t.Errorf("from the machine: %v", err)
	}
	f.inside(server, func() error {
		for i, want := range []string{f.subnet(0) + ".2", f.subnet(1) + ".2"} {
			if got, err := addressesOf(fmt.Sprintf("eth%d", i)); !slices.Contains(got, want) {
				return fmt.Errorf("eth%d has %v, want %s; %v", i, got, want, err)
			}
		}
		return nil
	})
	usage, err := f.i.Usage(t.Context(), isolator.UsageRequest{Containers: []isolator.Container{server.Container, {ID: "other", Instance: f.instance}}})
	if err != nil || len(usage) != 1 || *usage["bridge-server"].NetRxBytes == 0 || *usage["bridge-server"].NetTxPackets == 0 {
		t.Errorf("usage: %+v, %v", usage, err)
	}
	if again := f.prepare(server); fmt.Sprint(again) != fmt.Sprint(plan) {
		t.Errorf("a repeated Prepare returns %v, not %v", again, plan)
	}
	f.cleanup(server)
	f.cleanup(client)
	f.wantNothingLeft("bridge-server", "bridge-client")
}

// A container's connections are undone although the plugin was restarted and the network's configuration is gone.
func TestConfigurationIsGone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0)
	s := f.spec("gone", "blue")
	f.prepare(s)
	if err := os.Remove(f.path("networks", "blue.conflist")); err != nil {
		t.Fatal(err)
	}
	f.restart()
	if unknown, err := f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance, Containers: []isolator.Container{s.Container}}); len(unknown) > 0 || err != nil {
		t.Errorf("Recover returns %v, %v although the agent knows the container", unknown, err)
	}
	unknown, err := f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance})
	if err != nil || len(unknown) != 1 || unknown[0].ID != "gone" {
		t.Fatalf("Recover: %v, %v", unknown, err)
	}
	f.cleanup(s)
	f.wantNothingLeft("gone")
	f.cleanup(s) // again
}

// After a restart of the machine there is no namespace, but the address is still reserved.
func TestMachineRestarted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0)
	s := f.spec("rebooted", "blue")
	f.prepare(s)
	if err := netns.Remove(netns.Path(s.Container)); err != nil {
		t.Fatal(err)
	}
	f.restart()
	f.cleanup(s)
	if leases, _ := filepath.Glob(f.path("leases", "blue", "10.*")); len(leases) > 0 {
		t.Errorf("the addresses are still reserved: %v", leases)
	}
}

// The plugin is killed after some networks were connected. What it did is undone, by Cleanup or before it starts again.
func TestInterrupted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0)
	// The firewall plugin removes its rules only if it's told the address again.
	f.bridge("chain", 1, map[string]any{"type": "firewall"}, map[string]any{"type": "slow"})
	f.plugin("slow", `cat >/dev/null; test $CNI_COMMAND = DEL && exit; touch `+f.path("reached")+`; test -e `+f.path("go")+` || exec sleep 1000; echo {}`)
	f.network("slow", map[string]any{"type": "slow"})
	interrupt := func(s isolator.Spec) {
		t.Helper()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() {
			for ctx.Err() == nil {
				if _, err := os.Stat(f.path("reached")); err == nil {
					stop()
				}
				time.Sleep(time.Millisecond)
			}
		}()
		if _, err := f.i.Prepare(ctx, s); err == nil {
			t.Fatal("Prepare succeeds although it was interrupted")
		}
		f.restart()
	}
	cleaned, repeated := f.spec("cleaned", "blue", "chain"), f.spec("repeated", "blue", "slow")
	interrupt(cleaned)
	if len(f.left("cleaned")) == 0 {
		t.Error("the first network wasn't connected, so this test proves nothing")
	}
	f.cleanup(cleaned)
	f.wantNothingLeft("cleaned")
	interrupt(repeated)
	f.write(0o644, "", "go")
	plan := f.prepare(repeated)
	if got := len(plan.Networks); got != 2 {
		t.Errorf("%d networks, want 2", got)
	}
	f.cleanup(repeated)
	f.wantNothingLeft("repeated")
}

// A CNI plugin dies while it disconnects a container. The next time, the bridge plugin doesn't know its firewall rules any more.
func TestInterruptedCleanup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.plugin("host-local", `test $CNI_COMMAND = DEL && ! test -e `+f.path("died")+` && touch `+f.path("died")+` && kill -KILL $$; exec `+debianPlugins+`/host-local`)
	f.bridge("blue", 0, map[string]any{"type": "portmap", "capabilities": map[string]bool{"portMappings": true}})
	s, other := f.spec("half-removed", "blue"), f.spec("half-removed-2", "blue")
	s.Networks[0].Ports = []isolator.PortMapping{{HostPort: 30999, ContainerPort: 80, Protocol: "tcp"}}
	f.prepare(s)
	f.prepare(other)
	before := f.left(other.Container.ID)
	if err := f.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: s.Container}); err == nil {
		t.Error("Cleanup succeeds although a CNI plugin has died")
	}
	f.restart()
	f.cleanup(s)
	if left := f.left(); slices.ContainsFunc(left, func(l string) bool { return strings.Contains(l, `"half-removed\"`) }) || len(left) == 0 || len(left) >= len(before) {
		t.Errorf("only the other container's things should be left: %q", left)
	}
	f.cleanup(other)
	f.wantNothingLeft()
}

// The CNI plugin host-local dies while it reserves an address, which nobody would ever free.
func TestHalfReserved(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0)
	other := f.spec("has-an-address", "blue")
	f.prepare(other)
	f.plugin("host-local", `test $CNI_COMMAND = ADD && touch `+f.path("leases", "blue", f.subnet(0)+".77")+` && kill -KILL $$; exec `+debianPlugins+`/host-local`)
	s := f.spec("half-reserved", "blue")
	if _, err := f.i.Prepare(t.Context(), s); err == nil {
		t.Error("Prepare succeeds although host-local has died")
	}
	f.cleanup(s)
	if leases, err := filepath.Glob(f.path("leases", "blue", "10.*")); err != nil || len(leases) != 1 || filepath.Base(leases[0]) != f.subnet(0)+".2" {
		t.Errorf("only the other container's address should be reserved: %v, %v", leases, err)
	}
	f.cleanup(other)
	f.wantNothingLeft()
}

// CNI plugins find what the task asked for where Mesos puts it.
func TestArguments(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.plugin("trace", `cat >`+f.path("stdin-$CNI_COMMAND")+`; env | grep -e ^CNI -e ^PATH -e ^PLUGIN | sort >`+f.path("env-$CNI_COMMAND")+`; echo {}`)
	f.network("blue", map[string]any{"type": "trace", "args": map[string]any{"own": 1}, "capabilities": map[string]bool{"portMappings": true}})
	s := f.spec("arguments", "blue")
	s.Networks[0].Labels = map[string]string{"tier": "web"}
	s.Networks[0].Groups = []string{"public"}
	s.Networks[0].Ports = []isolator.PortMapping{{HostPort: 31000, ContainerPort: 80, Protocol: "udp"}}
	f.prepare(s)
	f.cleanup(s)
	for _, command := range []string{"ADD", "DEL"} {
		stdin, err := os.ReadFile(f.path("stdin-" + command))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{
			`"org.apache.mesos":{"network_info":{`, `"groups":["public"]`, `"labels":{"labels":[{"key":"tier","value":"web"}]}`,
			`"port_mappings":[{"container_port":80,"host_port":31000,"protocol":"udp"}]`, `"own":1`,
			`"runtimeConfig":{"portMappings":[{"containerPort":80,"hostPort":31000,"protocol":"udp"}]}`, `"name":"blue"`,
		} {
			if !strings.Contains(string(stdin), want) {
				t.Errorf("%s: the configuration lacks %s: %s", command, want, stdin)
			}
		}
		env, err := os.ReadFile(f.path("env-" + command))
		want := "CNI_ARGS=\nCNI_COMMAND=" + command + "\nCNI_CONTAINERID=arguments\nCNI_IFNAME=eth0\nCNI_NETNS=" + netns.Path(s.Container) +
			"\nCNI_PATH=" + strings.Join(f.config.PluginDirs, ":") + "\n"
		if got := string(env); err != nil || !strings.HasPrefix(got, want+"PATH=") {
			t.Errorf("%s: environment %s, want %s", command, got, want)
		}
	}
}
