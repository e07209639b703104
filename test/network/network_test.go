//go:build linux

package network

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
	"github.com/mezzo-cluster/mezzo/test/leak"
	"github.com/mezzo-cluster/mezzo/test/nvml"
)

// site is a site with bridge networks.
type site struct {
	t       *testing.T
	dir     string   // has the folders networks, plugins and leases
	subnets []string // such as 10.1.0.
	more    string   // further settings of isolator-cni
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, dir: t.TempDir()}
	for _, name := range []string{"networks", "plugins", "leases"} {
		if err := os.Mkdir(filepath.Join(s.dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// isolator returns the plugin block of isolator-cni.
func (s *site) isolator(c *cluster.Cluster) string {
	return c.Plugin("isolator", "cni", fmt.Sprintf("config {\n    config_dir  = %q\n    plugin_dirs = [%q, \"/usr/lib/cni\"]\n    %s\n  }",
		filepath.Join(s.dir, "networks"), filepath.Join(s.dir, "plugins"), s.more))
}

// withRunc returns the plugin blocks of isolator-cni and isolator-oci.
func (s *site) withRunc(c *cluster.Cluster) string {
	runc, err := exec.LookPath("runc")
	if err != nil {
		s.t.Fatalf("%v: run make deps", err)
	}
	return s.isolator(c) + c.Plugin("isolator", "oci", fmt.Sprintf("config {\n    runtime \"runc\" {\n      path = %q\n    }\n  }", runc))
}

func inRunc(t *mesos.TaskInfo) {
	t.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("runtime"), Value: proto.String("runc")}}}
}

// bridge configures a network with the addresses 10.N.0.0/24.
func (s *site) bridge(name string, n int) {
	s.t.Helper()
	s.subnets = append(s.subnets, fmt.Sprintf("10.%d.0.", n))
	text := fmt.Sprintf(`{"cniVersion": "1.0.0", "name": %q, "plugins": [
		{"type": "bridge", "bridge": "test%[2]d", "isGateway": true, "ipMasq": true, "hairpinMode": true, "ipam": {
			"type": "host-local", "dataDir": %[3]q, "ranges": [[{"subnet": "10.%[2]d.0.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
		{"type": "portmap", "capabilities": {"portMappings": true}},
		{"type": "firewall"}
	]}`, name, n, filepath.Join(s.dir, "leases"))
	cluster.Write(s.t, filepath.Join(s.dir, "networks"), name+".conflist", text)
}

// change replaces a part of a network's configuration.
func (s *site) change(name, old, now string) {
	s.t.Helper()
	path := filepath.Join(s.dir, "networks", name+".conflist")
	data, err := os.ReadFile(path)
	if err != nil || !strings.Contains(string(data), old) {
		s.t.Fatal(name, "lacks", old, err)
	}
	cluster.Write(s.t, filepath.Dir(path), filepath.Base(path), strings.Replace(string(data), old, now, 1))
}

// awaitNothingLeft waits until no namespaces, leases, records and firewall rules of containers are left.
func (s *site) awaitNothingLeft(a *cluster.Agent) {
	s.t.Helper()
	cluster.Eventually(s.t, "nothing is left of the containers", func() error {
		if left := s.left(a); len(left) > 0 {
			return fmt.Errorf("left behind: %q", left)
		}
		return nil
	})
}

func (s *site) left(a *cluster.Agent) []string {
	s.t.Helper()
	left, _ := filepath.Glob("/run/netns/mezzo-" + a.Instance() + "-*")
	leases, _ := filepath.Glob(filepath.Join(s.dir, "leases", "*", "*[.:]*[.:]*"))
	records, _ := filepath.Glob(filepath.Join(a.WorkDir(), "plugins", "*", a.Instance(), "*"))
	left = append(append(left, leases...), records...)
	rules, err := exec.Command("iptables-save").Output()
	if err != nil {
		s.t.Fatal(err)
	}
	for line := range strings.Lines(string(rules)) {
		if slices.ContainsFunc(s.subnets, func(subnet string) bool { return strings.Contains(line, subnet) }) {
			left = append(left, line)
		}
	}
	return left
}

// joining connects a task to networks.
func joining(names ...string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum()}
		for _, n := range names {
			t.Container.NetworkInfos = append(t.Container.NetworkInfos, &mesos.NetworkInfo{Name: &n})
		}
	}
}

// publishing gives a task a port of the machine that leads to one of its own.
func publishing(host, container uint32) cluster.Change {
	return func(t *mesos.TaskInfo) {
		withPort(host)(t)
		t.Container.NetworkInfos[0].PortMappings = []*mesos.NetworkInfo_PortMapping{{HostPort: &host, ContainerPort: &container}}
		t.Container.Hostname = proto.String("server.test")
	}
}

// withPort gives a task a port of the machine.
func withPort(number uint32) cluster.Change {
	return func(t *mesos.TaskInfo) {
		port := &mesos.Value_Range{Begin: proto.Uint64(uint64(number)), End: proto.Uint64(uint64(number))}
		t.Resources = append(t.Resources, &mesos.Resource{
			Name: proto.String("ports"), Type: mesos.Value_RANGES.Enum(), Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{port}},
		})
	}
}

const greeter = "exec busybox nc -ll -p 80 -e /bin/hostname"

// Two tasks on a bridge talk to each other and to the machine. Their addresses are in their statuses and in /state. They survive
// the death of the plugin and of the agent, and nothing is left of them.
func TestBridge(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 201)
	s.bridge("red", 202)
	s.change("red", "/24\"}]", "/24\"}], [{\"subnet\": \"fd00:202::/64\"}]")
	s.change("red", `{"type": "firewall"}`, `{"type": "firewall"}, {"type": "bandwidth", "ingressRate": 8000000, "ingressBurst": 800000, "egressRate": 9000000, "egressBurst": 900000}`)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("server", greeter, joining("blue", "red"), publishing(31999, 80)))
	infos := f.Await("server", mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetNetworkInfos()
	if len(infos) != 2 || infos[0].GetName() != "blue" || infos[0].GetIpAddresses()[0].GetIpAddress() != "10.201.0.2" ||
		infos[1].GetIpAddresses()[0].GetIpAddress() != "10.202.0.2" || infos[0].GetPortMappings()[0].GetHostPort() != 31999 {
		t.Errorf("the status has the networks %v", infos)
	}
	if all := infos[1].GetIpAddresses(); len(all) != 2 || all[1].GetIpAddress() != "fd00:202::2" || all[1].GetProtocol() != mesos.NetworkInfo_IPv6 {
		t.Errorf("the status has the addresses %v", all)
	}
	if shaped, err := exec.Command("tc", "qdisc").Output(); err != nil || !strings.Contains(string(shaped), "rate 8Mbit") || !strings.Contains(string(shaped), "rate 9Mbit") {
		t.Errorf("the traffic isn't limited: %v %s", err, shaped)
	}
	var state json.RawMessage
	if err := c.Get("/state", &state); err != nil || !strings.Contains(string(state), `"ip_address":"10.202.0.2"`) {
		t.Errorf("/state lacks the address: %v %s", err, state)
	}
	line := `until busybox nc 10.201.0.2 80 </dev/null; do sleep 0.1; done; hostname; cat /etc/hosts; ls /sys/class/net >/dev/null; cat /proc/net/dev | grep -c eth`
	f.Run(cluster.Shell("client", line, joining("blue")))
	f.End("client", "STARTING RUNNING FINISHED")
	out := strings.Split(f.SandboxFile(a, "client", "stdout"), "\n")
	if len(out) != 7 || out[0] != "server.test" || out[2] != "127.0.0.1 localhost" || out[4] != "10.201.0.3 "+out[1] || out[5] != "1" {
		t.Errorf("the client prints %q", out)
	}
	hear := func() error {
		conn, err := net.DialTimeout("tcp", "10.201.0.1:31999", 5*time.Second)
		if err != nil {
			return err
		}
		defer conn.Close()
		if b, err := io.ReadAll(conn); string(b) != "server.test\n" {
			return fmt.Errorf("port 31999 answers %q, %v", b, err)
		}
		return nil
	}
	cluster.Eventually(t, "the machine's port leads to the server", hear)
	var usage []struct {
		ExecutorID string `json:"executor_id"`
		Statistics struct {
			Received float64 `json:"net_rx_bytes"`
		} `json:"statistics"`
	}
	if err := cluster.GetJSON(a.Address, "/monitor/statistics", &usage); err != nil || len(usage) != 1 || usage[0].Statistics.Received == 0 {
		t.Errorf("statistics: %+v, %v", usage, err)
	}
	killPlugin(t, a)
	a.Kill()
	c.Restart(a)
	cluster.Eventually(t, "the port still leads to the server", hear)
	// The network's configuration is gone when the task ends.
	if err := os.Remove(filepath.Join(s.dir, "networks", "blue.conflist")); err != nil {
		t.Fatal(err)
	}
	f.Kill("server", time.Second)
	f.End("server", "STARTING RUNNING KILLED")
	s.awaitNothingLeft(a)
}

// killPlugin kills an agent's isolator-cni.
func killPlugin(t *testing.T, a *cluster.Agent) {
	t.Helper()
	all, err := leak.Descendants(a.PID())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if strings.HasPrefix(p.Command, cluster.Suite.Bin+"/isolator-cni") {
			if err := syscall.Kill(p.PID, syscall.SIGKILL); err != nil {
				t.Error(err)
			}
			return
		}
	}
	t.Errorf("the agent has no isolator-cni: %v", all)
}

// The plugin, the agent or both are killed while a CNI plugin connects a container.
func TestKilledWhileConnecting(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 203)
	reached, release := filepath.Join(s.dir, "reached"), filepath.Join(s.dir, "go")
	script := fmt.Sprintf("#!/bin/sh\ncat >/dev/null\ntest $CNI_COMMAND = DEL && exit\ntouch %s\nuntil test -e %s; do sleep 0.05; done\necho {}\n", reached, release)
	if err := os.WriteFile(filepath.Join(s.dir, "plugins", "slow"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	cluster.Write(t, filepath.Join(s.dir, "networks"), "slow.conf", `{"cniVersion": "1.0.0", "name": "slow", "type": "slow"}`)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	begin := func(id string) {
		t.Helper()
		f.Launch(cluster.Shell(id, "true", joining("blue", "slow")))
		cluster.Eventually(t, "the CNI plugin runs", func() error {
			_, err := os.Stat(reached)
			return err
		})
		if err := os.Remove(reached); err != nil {
			t.Fatal(err)
		}
	}
	begin("agent")
	a.Kill()
	c.Restart(a)
	f.End("agent", "DROPPED")
	s.awaitNothingLeft(a)
	if all, err := leak.Descendants(1); err != nil || slices.ContainsFunc(all, func(p leak.Process) bool { return strings.Contains(p.Command, s.dir) }) {
		t.Errorf("the CNI plugin still runs, and could connect the container after all: %v, %v", all, err)
	}
	begin("plugin")
	killPlugin(t, a)
	cluster.Write(t, s.dir, "go", "")
	f.End("plugin", "STARTING RUNNING FINISHED")
	s.awaitNothingLeft(a)
}

// The network in the operators' guide works, also together with an image, a volume and a GPU.
func TestExample(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	text, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "configs", "networks", "bridge.conflist"))
	if err != nil {
		t.Fatal(err)
	}
	own := strings.Replace(string(text), `"type": "host-local",`, fmt.Sprintf(`"type": "host-local", "dataDir": %q,`, s.dir), 1)
	cluster.Write(t, filepath.Join(s.dir, "networks"), "bridge.conflist", own)
	lan.SaveImage(t, s.dir)
	driver := nvml.Install(t, nvml.GPU{UUID: "GPU-aaaa"})
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf("  images {\n    registry = %q\n  }", s.dir), Isolators: func(c *cluster.Cluster) string {
		return s.isolator(c) + c.Plugin("volume", "local", "") + c.Plugin("isolator", "gpu", fmt.Sprintf("config {\n    driver_root = %q\n  }", driver.Root))
	}})
	if r := c.Mezzo("run", "-q", "--gpus", "1", "--network", "bridge", "--", "hostname -i"); r.Status != 0 || r.Stdout != "10.44.0.2\n" {
		t.Error(r)
	}
	r := c.Mezzo("run", "-q", "--image", "box", "--network", "bridge", "--volume", "data:/data", "--gpus", "1", "--",
		"busybox hostname -i; echo $NVIDIA_VISIBLE_DEVICES >/data/gpu; busybox cat /data/gpu")
	if r.Status != 0 || r.Stdout != "10.44.0.3\nGPU-aaaa\n" {
		t.Error(r)
	}
}

// Tasks that can't be connected fail, and their users learn why.
func TestRefusals(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 204)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	f := cluster.Subscribe(t, c)
	f.Launch(cluster.Shell("unknown", "true", joining("green")))
	if got := f.End("unknown", "FAILED").GetMessage(); !strings.Contains(got, `isolator "cni": there is no network "green"; the networks of this machine are blue`) {
		t.Errorf("unknown network: %q", got)
	}
	f.Launch(cluster.Shell("port", "true", joining("blue"), func(t *mesos.TaskInfo) {
		t.Container.NetworkInfos[0].PortMappings = []*mesos.NetworkInfo_PortMapping{{HostPort: proto.Uint32(22), ContainerPort: proto.Uint32(22)}}
	}))
	if got := f.End("port", "ERROR").GetMessage(); !strings.Contains(got, "host_port 22 is not among the task's resources") {
		t.Errorf("a port that the task doesn't have: %q", got)
	}
	if r := c.Mezzo("run", "-q", "--network", "none", "--", "cat /proc/net/dev | grep -c :"); r.Status != 0 || r.Stdout != "1\n" {
		t.Errorf("without a network: %s", r)
	}
	plain := cluster.Start(t, cluster.Site{})
	if r := plain.Mezzo("run", "-q", "--network", "blue", "--", "true"); r.Status == 0 || !strings.Contains(r.Stderr, "add a plugin such as isolator-cni") {
		t.Errorf("without isolator-cni: %s", r)
	}
}

// A CNI plugin that fails, hangs or lies fails the task, and nothing is left of it.
func TestBadPlugins(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.more = `timeout = "4s"`
	all := map[string]struct{ add, want string }{
		"fails": {`echo '{"code": 100, "msg": "no more VLANs"}'; exit 1`, "no more VLANs"},
		"hangs": {`exec sleep 1000`, "didn't finish within 4s"},
		"lies":  {`echo '{"cniVersion": "1.0.0", "ips": [{"address": "10.9.9.9/24"}]}'`, "report success, but interface eth0"},
	}
	for name, plugin := range all {
		script := cluster.Write(t, filepath.Join(s.dir, "plugins"), name, "#!/bin/sh\ncat >/dev/null; test $CNI_COMMAND = DEL && exit 0\n"+plugin.add)
		if err := os.Chmod(script, 0o755); err != nil {
			t.Fatal(err)
		}
		cluster.Write(t, filepath.Join(s.dir, "networks"), name+".conflist", fmt.Sprintf(`{"cniVersion": "1.0.0", "name": %q, "plugins": [{"type": %[1]q}]}`, name))
	}
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	f := cluster.Subscribe(t, c)
	for name := range all {
		f.Launch(cluster.Shell(name, "true", joining(name)))
	}
	for name, plugin := range all {
		if end := f.End(name, "FAILED"); end.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED || !strings.Contains(end.GetMessage(), plugin.want) {
			t.Errorf("a plugin that %s: %v", name, end)
		}
	}
	s.awaitNothingLeft(c.Agents[0])
}

// A task that uses the machine's network ends when it listens on a port that isn't among its resources.
// A principal that has its share of a network's addresses is told so.
func TestAddressesPerPrincipal(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.more = "max_addresses_per_principal = 1"
	s.bridge("blue", 217)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	f := cluster.Subscribe(t, c, func(f *cluster.Framework) { f.Info.Principal = proto.String("mallory") })
	f.Run(cluster.Shell("first", "sleep 1000", joining("blue")))
	f.Launch(cluster.Shell("second", "true", joining("blue")))
	if got := f.End("second", "FAILED").GetMessage(); !strings.Contains(got, "raise max_addresses_per_principal") {
		t.Errorf("the second task: %q", got)
	}
}

func TestPorts(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.more = `ports { interval = "100ms" }`
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	listen := func(id string, port uint32, changes ...cluster.Change) *mesos.TaskInfo {
		return cluster.Shell(id, fmt.Sprintf("busybox nc -ll -p %d -e /bin/true", port), changes...)
	}
	f.Run(listen("honest", 31901, withPort(31901)))
	f.Run(listen("thief", 31902, withPort(31903)))
	status := f.End("thief", "STARTING RUNNING FAILED")
	limit := status.GetLimitation().GetResources()
	if status.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LIMITATION || len(limit) != 1 || limit[0].GetRanges().GetRange()[0].GetBegin() != 31902 ||
		!strings.Contains(status.GetMessage(), "listens on the ports [31902-31902], which aren't among its resources. It has [31903-31903]") {
		t.Errorf("status: %v", status)
	}
	f.Run(cluster.Shell("hider", "unshare --user --map-root-user --pid --fork busybox nc -ll -p 31905 -e /bin/true", cluster.User("root")))
	f.End("hider", "STARTING RUNNING FAILED")
	// A task that was started before the plugin and the agent is still watched.
	f.Run(cluster.Shell("patient", "until test -e "+filepath.Join(s.dir, "go")+"; do sleep 0.1; done; busybox nc -ll -p 31904 -e /bin/true"))
	f.Await("patient", mesos.TaskState_TASK_RUNNING)
	killPlugin(t, a)
	a.Kill()
	c.Restart(a)
	cluster.Write(t, s.dir, "go", "")
	f.End("patient", "STARTING RUNNING FAILED")
	if state := f.Latest("honest").GetState(); state != mesos.TaskState_TASK_RUNNING {
		t.Errorf("the task that listens on its own port is %s", state)
	}
	f.Kill("honest", time.Second)
	f.End("honest", "STARTING RUNNING KILLED")
	s.awaitNothingLeft(a)
}

// The conformance tests also pass with a real network.
func TestConformance(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 205)
	c := cluster.New(t, cluster.Site{Isolators: s.isolator})
	binary := filepath.Join(cluster.Suite.Bin, "isolator-cni")
	if r := cluster.Command(t, "mezzo", "plugin", "verify", "--config", c.Agents[0].Config, "--network", "blue", binary); r.Status != 0 {
		t.Error(r)
	}
}

// The plugin is killed at many moments of launches and their ends. The tasks end one way or the other, and nothing is left.
func TestKilledAnywhere(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 208)
	c := cluster.Start(t, cluster.Site{Isolators: s.isolator})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	const points, apart = 5, 100 * time.Millisecond // the agent waits longer before each restart of the plugin
	for i := range points {
		id := fmt.Sprintf("task-%d", i)
		f.Run(cluster.Shell(id, "true", joining("blue")))
		time.Sleep(time.Duration(i) * apart)
		killPlugin(t, a)
		f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
		if got := cluster.States(f.History(id)); got != "STARTING RUNNING FINISHED" {
			t.Errorf("killed after %v: %s: %s", time.Duration(i)*apart, got, f.Latest(id).GetMessage())
		}
	}
	s.awaitNothingLeft(a)
}

// A container that another OCI runtime has started is on the same networks as others.
func TestOtherRuntime(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.bridge("blue", 209)
	c := cluster.Start(t, cluster.Site{Isolators: s.withRunc})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("server", greeter, joining("blue"), publishing(31998, 80), inRunc))
	infos := f.Await("server", mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetNetworkInfos()
	if len(infos) != 1 || infos[0].GetIpAddresses()[0].GetIpAddress() != "10.209.0.2" {
		t.Errorf("the status has the networks %v", infos)
	}
	f.Run(cluster.Shell("client", `until busybox nc 10.209.0.2 80 </dev/null; do sleep 0.1; done; cat /proc/net/dev | grep -c eth`, joining("blue"), inRunc))
	f.End("client", "STARTING RUNNING FINISHED")
	if out := f.SandboxFile(a, "client", "stdout"); out != "server.test\n1\n" {
		t.Errorf("the client prints %q", out)
	}
	f.Kill("server", time.Second)
	f.End("server", "STARTING RUNNING KILLED")
	s.awaitNothingLeft(a)
}
