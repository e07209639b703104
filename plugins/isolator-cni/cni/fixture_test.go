//go:build linux

package cni

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// debianPlugins is where Debian's package containernetworking-plugins has the CNI plugins.
const debianPlugins = "/usr/lib/cni"

// fixture is an isolator with folders of its own. It runs real CNI plugins.
type fixture struct {
	t        *testing.T
	i        *Isolator
	config   Config
	dir      string
	instance string
	n        int // of the test, for names and subnets that others don't use
}

var fixtures atomic.Int32

func newFixture(t *testing.T) *fixture {
	t.Helper()
	n := int(fixtures.Add(1))
	f := &fixture{t: t, dir: t.TempDir(), n: n, instance: fmt.Sprintf("test%d-%d", os.Getpid(), n)}
	for _, dir := range []string{"networks", "plugins", "data", "leases"} {
		if err := os.Mkdir(f.path(dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	f.config = Config{ConfigDir: f.path("networks"), PluginDirs: []string{f.path("plugins"), debianPlugins}, Timeout: 20 * time.Second}
	f.restart()
	return f
}

func (f *fixture) path(elements ...string) string {
	return filepath.Join(append([]string{f.dir}, elements...)...)
}

// restart replaces the isolator by a new one, as if the plugin had been killed.
func (f *fixture) restart() {
	f.t.Helper()
	i, err := New(f.t.Context(), sdk.Host{Logger: slog.New(slog.DiscardHandler), DataDir: f.path("data")}, f.config)
	if err != nil {
		f.t.Fatal(err)
	}
	f.i = i
}

func (f *fixture) write(mode os.FileMode, content string, path ...string) {
	f.t.Helper()
	if err := os.WriteFile(f.path(path...), []byte(content), mode); err != nil {
		f.t.Fatal(err)
	}
}

// plugin makes a CNI plugin from a line of shell.
func (f *fixture) plugin(name, line string) {
	f.t.Helper()
	f.write(0o755, "#!/bin/sh\n"+line+"\n", "plugins", name)
}

// subnet returns the start of the addresses of the test's networks: a number for each.
func (f *fixture) subnet(number int) string { return fmt.Sprintf("10.%d.%d", 100+f.n, number) }

// bridge configures a bridge network, with more plugins after the bridge.
func (f *fixture) bridge(name string, number int, more ...map[string]any) {
	f.t.Helper()
	plugins := append([]map[string]any{{
		"type": "bridge", "bridge": fmt.Sprintf("test%dx%d", f.n, number), "isGateway": true, "ipMasq": true, "hairpinMode": true,
		"capabilities": map[string]bool{"ips": true},
		"ipam": map[string]any{
			"type": "host-local", "dataDir": f.path("leases"), "ranges": [][]map[string]string{{{"subnet": f.subnet(number) + ".0/24"}}},
			"routes": []map[string]string{{"dst": "0.0.0.0/0"}},
		},
	}}, more...)
	f.network(name, plugins...)
}

func (f *fixture) network(name string, plugins ...map[string]any) {
	f.t.Helper()
	b, err := json.Marshal(map[string]any{"cniVersion": "1.0.0", "name": name, "plugins": plugins})
	if err != nil {
		f.t.Fatal(err)
	}
	f.write(0o644, string(b), "networks", name+".conflist")
}

// spec returns a container that asks for networks.
func (f *fixture) spec(id string, networks ...string) isolator.Spec {
	s := isolator.Spec{Container: isolator.Container{ID: id, Instance: f.instance}}
	for _, n := range networks {
		s.Networks = append(s.Networks, isolator.Network{Name: n})
	}
	return s
}

// prepare connects a container, which is cleaned up after the test.
func (f *fixture) prepare(s isolator.Spec) isolator.Plan {
	f.t.Helper()
	plan, err := f.i.Prepare(f.t.Context(), s)
	if err != nil {
		f.t.Fatal(err)
	}
	return plan
}

func (f *fixture) cleanup(s isolator.Spec) {
	f.t.Helper()
	if err := f.i.Cleanup(f.t.Context(), isolator.CleanupRequest{Container: s.Container}); err != nil {
		f.t.Error(err)
	}
}

// left returns everything on the machine that belongs to the test's containers, such as interfaces, leases and firewall rules
// with the container's ID.
func (f *fixture) left(ids ...string) []string {
	f.t.Helper()
	var out []string
	interfaces, err := net.Interfaces()
	if err != nil {
		f.t.Fatal(err)
	}
	for _, i := range interfaces {
		if master, _ := os.Readlink("/proc/thread-self/root/sys/class/net/" + i.Name + "/master"); strings.HasPrefix(i.Name, "veth") && master != "" {
			out = append(out, i.Name)
		}
	}
	namespaces, _ := filepath.Glob(netns.Dir + "/mezzo-" + f.instance + "-*")
	leases, _ := filepath.Glob(f.path("leases", "*", "10.*"))
	data, _ := filepath.Glob(f.path("data", "*"))
	out = slices.Concat(out, namespaces, leases, data)
	rules, err := exec.Command("iptables-save").Output()
	if err != nil {
		f.t.Fatal(err)
	}
	for line := range strings.Lines(string(rules)) {
		ids := append([]string{fmt.Sprintf("10.%d.", 100+f.n)}, ids...)
		if slices.ContainsFunc(ids, func(id string) bool { return strings.Contains(line, id) }) {
			out = append(out, line)
		}
	}
	return out
}

func (f *fixture) wantNothingLeft(ids ...string) {
	f.t.Helper()
	if left := f.left(ids...); len(left) > 0 {
		f.t.Errorf("left behind: %q", left)
	}
}

// inside runs a function in a container's network.
func (f *fixture) inside(s isolator.Spec, do func() error) {
	f.t.Helper()
	if err := netns.Do(netns.Path(s.Container), do); err != nil {
		f.t.Errorf("in container %s: %v", s.Container.ID, err)
	}
}

// greet makes a container answer connections to a port with its ID.
func (f *fixture) greet(s isolator.Spec, port int) {
	f.t.Helper()
	f.inside(s, func() error {
		l, err := net.Listen("tcp4", fmt.Sprintf(":%d", port))
		if err != nil {
			return err
		}
		f.t.Cleanup(func() { _ = l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				_, _ = c.Write([]byte(s.Container.ID))
				_ = c.Close()
			}
		}()
		return nil
	})
}
