//go:build linux

package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Whatever CNI plugins do, the task's user gets a message that says what to do, and nothing is left.
func TestBadPlugins(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.Timeout = time.Second
	f.restart()
	f.bridge("blue", 0)
	for name, tt := range map[string]struct{ add, want string }{
		"fails":        {`echo '{"code": 100, "msg": "no more VLANs"}'; exit 1`, "no more VLANs"},
		"crashes":      {`echo oops >&2; exit 3`, `exit status 3; it printed "oops"`},
		"hangs":        {`sleep 1000`, "it didn't finish within 1s and was killed"},
		"babbles":      {`echo hello`, "invalid character"},
		"floods":       {`yes`, "more than 1048576 bytes"},
		"nothing":      {`echo '{"cniVersion": "1.0.0", "ips": [{"address": "10.9.9.9/24"}]}'`, "report success, but interface eth1 can't be read"},
		"unknown":      {`echo '{"cniVersion": "7.0.0"}'`, "7.0.0"},
		"fails-always": {`exit 1`, "exit status 1"},
		"later":        {`echo '{"code": 11, "msg": "busy"}'; exit 1`, "busy"},
		"races":        {`echo '{"code": 999, "msg": "running [iptables -t nat -N CNI-HOSTPORT-DNAT --wait]: exit status 4: File exists"}'; exit 1`, "File exists"},
		"mistaken":     {`nsenter --net=$CNI_NETNS ip link add $CNI_IFNAME type bridge; echo '{"cniVersion": "1.0.0", "ips": [{"address": "10.9.9.9/24"}]}'`, "report the address 10.9.9.9, but interface eth1 has []"},
	} {
		del := "0"
		if name == "fails-always" {
			del = "1"
		}
		f.plugin(name, `cat >/dev/null; test $CNI_COMMAND = DEL && exit `+del+`; `+tt.add)
		f.network(name, map[string]any{"type": name})
		s := f.spec("bad-"+name, "blue", name)
		_, err := f.i.Prepare(t.Context(), s)
		code := sdk.FailedPrecondition
		if name == "later" || name == "races" {
			code = sdk.Unavailable
		}
		if err == nil || sdk.CodeOf(err) != code || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), `network "`+name+`"`) {
			t.Errorf("%s: got %v: %v; want %v: %s", name, sdk.CodeOf(err), err, code, tt.want)
		}
		f.cleanup(s)
		f.wantNothingLeft("bad-" + name)
	}
}

// A principal whose tasks keep CNI plugins busy doesn't keep others waiting.
func TestBusyPrincipal(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.config.Timeout = 10 * time.Minute
	f.restart()
	f.bridge("blue", 0)
	f.plugin("slow", `cat >/dev/null; test $CNI_COMMAND = DEL && exit; : >`+f.path("busy-$CNI_CONTAINERID")+`; sleep 1000`)
	f.network("slow", map[string]any{"type": "slow"})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	var busy sync.WaitGroup
	defer busy.Wait()
	defer stop()
	all := cap(f.i.runner.slotsOf(queue{}))
	for n := range all {
		s := f.spec(fmt.Sprint("busy", n), "slow")
		s.Principal = "mallory"
		busy.Go(func() {
			_, _ = f.i.Prepare(ctx, s)
			f.cleanup(s)
		})
	}
	for started := []string{}; len(started) < all && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		started, _ = filepath.Glob(f.path("busy-*"))
	}
	s := f.spec("bystander", "blue")
	s.Principal = "shop"
	if _, err := f.i.Prepare(ctx, s); err != nil {
		t.Error(err)
	}
	f.cleanup(s)
}

// A container keeps its slot from its first CNI plugin to its last, so those that have begun finish first.
func TestSlotLastsForAllPlugins(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	one := make(chan struct{}, 1)
	f.i.runner.slots.Store(queue{}, one)
	f.i.runner.slots.Store(queue{disconnecting: true}, one)
	f.plugin("note", `cat >/dev/null; echo $CNI_CONTAINERID >>`+f.path("order")+`; echo {}`)
	f.network("blue", map[string]any{"type": "note"}, map[string]any{"type": "note"})
	var all sync.WaitGroup
	for n := range 6 {
		all.Go(func() {
			s := f.spec(fmt.Sprint("slot", n), "blue")
			if _, err := f.i.Prepare(t.Context(), s); err != nil {
				t.Error(err)
			}
			f.cleanup(s)
		})
	}
	all.Wait()
	order, err := os.ReadFile(f.path("order"))
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(strings.Fields(string(order)), 2) {
		if len(pair) != 2 || pair[0] != pair[1] {
			t.Fatalf("the plugins ran for %q", order)
		}
	}
}

// If a CNI plugin can't disconnect a container, everything stays for the next try.
func TestFailingCleanup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0)
	f.plugin("stubborn", `cat >/dev/null; test $CNI_COMMAND = ADD && echo {} && exit; test -e `+f.path("go")+` && exit; echo '{"code": 100, "msg": "switch is down"}'; exit 1`)
	f.network("stubborn", map[string]any{"type": "stubborn"})
	s := f.spec("stubborn", "blue", "stubborn")
	f.prepare(s)
	err := f.i.Cleanup(t.Context(), isolator.CleanupRequest{Container: s.Container})
	if err == nil || !strings.Contains(err.Error(), `disconnect from network "stubborn"`) || !strings.Contains(err.Error(), "switch is down") {
		t.Errorf("Cleanup: %v", err)
	}
	f.restart()
	if unknown, err := f.i.Recover(t.Context(), isolator.RecoverRequest{Instance: f.instance}); len(unknown) != 1 {
		t.Errorf("Recover: %v, %v", unknown, err)
	}
	f.write(0o644, "", "go")
	f.cleanup(s)
	f.wantNothingLeft("stubborn")
}

func TestBadRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.bridge("blue", 0)
	f.bridge("red", 1)
	fixed := f.spec("fixed", "blue")
	fixed.Networks[0].Addresses = []string{f.subnet(0) + ".77"}
	if got := f.prepare(fixed).Networks[0].Addresses; len(got) != 1 || got[0] != f.subnet(0)+".77" {
		t.Errorf("the container gets %v instead of the address that it asked for", got)
	}
	f.cleanup(fixed)
	f.write(0o644, `{"name": "twice", "type": "bridge"}`, "networks", "a.conf")
	f.write(0o644, `{"name": "twice", "type": "bridge"}`, "networks", "b.conf")
	f.write(0o644, `{"name": "broken", `, "networks", "broken.conf")
	f.write(0o644, `{"name": "missing", "type": "no-such-plugin"}`, "networks", "missing.conf")
	ports := []isolator.PortMapping{{HostPort: 1, ContainerPort: 1, Protocol: "tcp"}}
	for name, tt := range map[string]struct {
		spec isolator.Spec
		want string
	}{
		"unknown":         {f.spec("x", "green"), `no valid configuration of network "green"`},
		"twice":           {f.spec("x", "blue", "blue"), `asks for network "blue" twice`},
		"two files":       {f.spec("x", "twice"), `network "twice" is configured twice, in ` + f.path("networks", "a.conf")},
		"broken":          {f.spec("x", "broken"), f.path("networks", "broken.conf")},
		"missing plugin":  {f.spec("x", "missing"), `CNI plugin "no-such-plugin" is missing in ` + f.path("plugins")},
		"host name":       {isolator.Spec{Container: f.spec("x").Container, Networks: f.spec("x", "blue").Networks, Hostname: "a b"}, "is not a host name"},
		"ports":           {isolator.Spec{Container: f.spec("x").Container, Networks: []isolator.Network{{Name: "blue", Ports: ports}}}, `add {"type": "portmap"`},
		"foreign address": {isolator.Spec{Container: f.spec("x").Container, Networks: []isolator.Network{{Name: "blue", Addresses: []string{"10.9.9.9"}}}}, "10.9.9.9"},
	} {
		_, err := f.i.Prepare(t.Context(), tt.spec)
		if err == nil || !sdk.CodeOf(err).Final() || sdk.CodeOf(err) == sdk.Unknown || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %s", name, err, tt.want)
		}
		f.cleanup(tt.spec)
	}
	f.wantNothingLeft()
}

func TestBadConfig(t *testing.T) {
	t.Parallel()
	good := Config{ConfigDir: "/etc/cni/net.d", PluginDirs: []string{debianPlugins}}
	for path, change := range map[string]func(*Config){
		"ports.only":            func(c *Config) { c.Ports = &Ports{Only: "5-1"} },
		"config_dir":            func(c *Config) { c.ConfigDir = "net.d" },
		"plugin_dirs[0]":        func(c *Config) { c.PluginDirs = []string{"/a:/b"} },
		"dns[0].nameservers[0]": func(c *Config) { c.DNS = []DNS{{Nameservers: []string{"dns.example.org"}}} },
		"dns[0].search[0]":      func(c *Config) { c.DNS = []DNS{{Nameservers: []string{"::1"}, Search: []string{"a b"}}} },
	} {
		c := good
		change(&c)
		_, err := New(t.Context(), sdk.Host{}, c)
		var problem *sdk.ConfigProblem
		if !errors.As(err, &problem) || !strings.HasPrefix(err.Error(), path+": ") {
			t.Errorf("%s: %v", path, err)
		}
	}
	var warnings []string
	f := newFixture(t)
	f.write(0o644, `{"name": "missing", "type": "no-such-plugin"}`, "networks", "missing.conf")
	f.write(0o644, `{`, "networks", "broken.conf")
	if _, err := New(t.Context(), sdk.Host{Warned: func(err error) { warnings = append(warnings, err.Error()) }}, f.config); err != nil {
		t.Error(err)
	}
	if all := strings.Join(warnings, "\n"); !strings.Contains(all, "no-such-plugin") || !strings.Contains(all, "broken.conf") {
		t.Errorf("warnings: %s", all)
	}
}
