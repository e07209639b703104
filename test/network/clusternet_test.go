//go:build linux

package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/fault"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

// The tests in this file aren't parallel, because they look at all interfaces of the machine.

// withClusterNetwork starts a cluster whose agent loads isolator-cluster, after any isolators that the more callback returns.
// The hook argument holds the settings of the hook-cluster plugin. If it's empty, the masters don't load that plugin.
func withClusterNetwork(t *testing.T, hook string, more func(*cluster.Cluster) string) (*cluster.Cluster, *cluster.Agent) {
	t.Helper()
	c := newWithClusterNetwork(t, hook, more)
	c.Start()
	return c, c.Agents[0]
}

// newWithClusterNetwork is like withClusterNetwork, but doesn't start the cluster. isolator is the body of the isolator's block.
func newWithClusterNetwork(t *testing.T, hook string, more func(*cluster.Cluster) string, isolator ...string) *cluster.Cluster {
	t.Helper()
	c := cluster.New(t, cluster.Site{
		Isolators: func(c *cluster.Cluster) string {
			if more == nil {
				return c.Plugin("isolator", "cluster", strings.Join(isolator, "\n"))
			}
			return more(c) + c.Plugin("isolator", "cluster", strings.Join(isolator, "\n"))
		},
		MasterPlugins: func(c *cluster.Cluster) string {
			if hook == "" {
				return ""
			}
			return c.Plugin("hook", "cluster", "config {\n"+hook+"\n}")
		},
	})
	a := c.Agents[0]
	t.Cleanup(func() { // after the cluster has stopped
		if r := cluster.Command(t, "isolator-cluster", "remove", clusterDataDir(a)); r.Status != 0 {
			t.Errorf("remove the network: %s", r)
		}
		if left := interfacesLike(t, "mz"); len(left) > 0 {
			t.Errorf("removing the network has left %q", left)
		}
	})
	return c
}

func clusterDataDir(a *cluster.Agent) string {
	return filepath.Join(a.WorkDir(), "plugins", "isolator-cluster")
}

func interfacesLike(t *testing.T, prefix string) (names []string) {
	t.Helper()
	all, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range all {
		if strings.HasPrefix(i.Name, prefix) {
			names = append(names, i.Name)
		}
	}
	return names
}

// leftOnClusterNetwork returns the veth, the namespace and the folder of each container.
func leftOnClusterNetwork(t *testing.T, a *cluster.Agent) []string {
	t.Helper()
	namespaces, _ := filepath.Glob("/run/netns/mezzo-" + a.Instance() + "-*")
	folders, _ := filepath.Glob(filepath.Join(clusterDataDir(a), "containers", "*", "*"))
	return slices.Concat(interfacesLike(t, "mzc"), namespaces, folders)
}

func awaitDisconnected(t *testing.T, a *cluster.Agent) {
	t.Helper()
	cluster.Eventually(t, "nothing is left of the containers", func() error {
		if left := leftOnClusterNetwork(t, a); len(left) > 0 {
			return fmt.Errorf("left behind: %q", left)
		}
		return nil
	})
}

// killClusterPlugin waits until an agent's isolator-cluster plugin is running, and then kills the plugin.
func killClusterPlugin(t *testing.T, a *cluster.Agent) {
	t.Helper()
	cluster.Eventually(t, "the agent has an isolator-cluster", func() error {
		all, err := leak.Descendants(a.PID())
		for _, p := range all {
			if strings.HasPrefix(p.Command, cluster.Suite.Bin+"/isolator-cluster") {
				return syscall.Kill(p.PID, syscall.SIGKILL)
			}
		}
		return errors.Join(err, errors.New("it has none"))
	})
}

// clusterAddress returns the address of a task, once it runs.
func clusterAddress(t *testing.T, f *cluster.Framework, task string) netip.Addr {
	t.Helper()
	infos := f.Await(task, mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetNetworkInfos()
	if len(infos) != 1 || infos[0].GetName() != clusternet.Name || len(infos[0].GetIpAddresses()) != 1 {
		t.Fatalf("task %s has the networks %v", task, infos)
	}
	return netip.MustParseAddr(infos[0].GetIpAddresses()[0].GetIpAddress())
}

func ofPrincipal(name string) cluster.Option {
	return cluster.With(func(i *mesos.FrameworkInfo) { i.Principal = &name })
}

func withNetworkLabel(key, value string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Container.NetworkInfos[0].Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: &key, Value: &value}}}
	}
}

func greeting(address string) (string, error) {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	b, err := io.ReadAll(conn)
	return strings.TrimSpace(string(b)), err
}

func awaitGreeting(t *testing.T, address, want string) {
	t.Helper()
	cluster.Eventually(t, address+" answers", func() error {
		if got, err := greeting(address); got != want {
			return fmt.Errorf("it says %q, %v", got, err)
		}
		return nil
	})
}

// Containers of the same principal reach each other, whichever runtime starts them. The agent also has a CNI network,
// whose containers can't reach them.
func TestClusterNetworkConnectsContainers(t *testing.T) { //nolint:paralleltest // see above
	s := newSite(t)
	s.bridge("blue", 241)
	c, a := withClusterNetwork(t, `range = "10.242.0.0/16"`, s.withRunc)
	f, on := cluster.Subscribe(t, c, ofPrincipal("shop")), joining(clusternet.Name)
	f.Run(cluster.Shell("server", greeter, on, publishing(31971, 80)))
	server := clusterAddress(t, f, "server")
	if !netip.MustParsePrefix("10.242.0.0/16").Contains(server) {
		t.Errorf("the server has the address %s", server)
	}
	awaitGreeting(t, "127.0.0.1:31971", "server.test")
	ask := fmt.Sprintf("busybox nc -w 2 %s 80 </dev/null || echo refused", server)
	seen := map[netip.Addr]bool{server: true}
	for id, changes := range map[string][]cluster.Change{"built-in": {on}, "runc": {on, inRunc}} {
		out := f.Output(a, id, ask+"; tail -1 /etc/hosts | cut -d' ' -f1", changes...)
		own := clusterAddress(t, f, id)
		if want := fmt.Sprintf("server.test\n%s\n", own); out != want || seen[own] {
			t.Errorf("%s has %s after %v, and prints %q, want %q", id, own, seen, out, want)
		}
		seen[own] = true
	}
	for id, changes := range map[string][]cluster.Change{"bridged": {joining("blue")}, "plain": nil, "plain-runc": {inRunc}} {
		if out := f.Output(a, id, ask, changes...); out != "refused\n" {
			t.Errorf("%s, which isn't on the network, gets %q", id, out)
		}
	}
	for id, changes := range map[string][]cluster.Change{"forwarded": nil, "forwarded-runc": {inRunc}} {
		if out := f.Output(a, id, "busybox nc -w 2 127.0.0.1 31971 </dev/null || echo refused", changes...); out != "refused\n" {
			t.Errorf("%s, which is on the agent's network, gets %q from the forwarded port", id, out)
		}
	}
	pod := cluster.DefaultExecutor("pod")
	pod.Container = cluster.Shell("", "", on).Container
	f.LaunchGroup(pod, cluster.Shell("nested", fmt.Sprintf(`test "$(%s)" = server.test`, ask)))
	f.Await("nested", mesos.TaskState_TASK_FINISHED)
	f.StepAside()
	if r := c.Mezzo("run", "-q", "--network", clusternet.Name, "--", "sh", "-c", ask); r.Stdout != "refused\n" {
		t.Errorf("a task of another principal: %s", r)
	}
	cluster.Eventually(t, "the server's traffic is counted", func() error {
		var usage []struct {
			Statistics struct {
				Received float64 `json:"net_rx_bytes"`
			} `json:"statistics"`
		}
		if err := cluster.GetJSON(a.Address, "/monitor/statistics", &usage); err != nil || len(usage) != 1 || usage[0].Statistics.Received == 0 {
			return fmt.Errorf("statistics: %+v, %v", usage, err)
		}
		return nil
	})
	f.Kill("server", time.Second)
	awaitDisconnected(t, a)
	s.awaitNothingLeft(a)
}

// A connection stays open, and new ones succeed, while the plugin, the agent and the master are killed.
func TestClusterNetworkSurvivesKills(t *testing.T) { //nolint:paralleltest // see above
	c, a := withClusterNetwork(t, `range = "10.243.0.0/16"`, nil)
	f, on := cluster.Subscribe(t, c, ofPrincipal("shop")), joining(clusternet.Name)
	f.Run(cluster.Shell("server", "busybox nc -ll -p 81 -e /bin/cat & "+greeter, on, publishing(31972, 80)))
	awaitGreeting(t, "127.0.0.1:31972", "server.test")
	server := clusterAddress(t, f, "server")
	// The client keeps opening new connections to the server's port 80. It pipes the responses through one long-lived
	// connection to port 81, which echoes them.
	line := fmt.Sprintf(`while busybox nc -w 5 %s 80 </dev/null; do sleep 0.05; done | busybox nc %[1]s 81`, server)
	f.Run(cluster.Shell("client", line, on))
	used := map[netip.Addr]bool{server: true, clusterAddress(t, f, "client"): true}
	stdout := filepath.Join(a.WorkDir(), "slaves", "*", "frameworks", "*", "executors", "client", "runs", "latest", "stdout")
	keepsTalking := func(when string) {
		t.Helper()
		before := sizeOfOnly(t, stdout)
		cluster.Eventually(t, "the containers talk "+when, func() error {
			if now := sizeOfOnly(t, stdout); now < before+50 {
				return fmt.Errorf("the client's output has grown from %d to %d bytes", before, now)
			}
			return nil
		})
	}
	launchAnother := func(id string) {
		t.Helper()
		if out := f.Output(a, id, fmt.Sprintf("busybox nc -w 5 %s 80 </dev/null", server), on); out != "server.test\n" {
			t.Errorf("%s prints %q", id, out)
		}
		address := clusterAddress(t, f, id)
		if used[address] {
			t.Errorf("%s has got %s, which is in use or was a moment ago", id, address)
		}
		used[address] = true
	}
	launchAnother("first")
	killClusterPlugin(t, a)
	keepsTalking("after the plugin was killed")
	launchAnother("second")
	killClusterPlugin(t, a)
	a.Kill()
	keepsTalking("without an agent")
	c.Restart(a)
	launchAnother("third")
	c.Master.Kill()
	killClusterPlugin(t, a)
	a.Kill()
	a.Start()
	cluster.Eventually(t, "the agent is up", func() error { return cluster.GetJSON(a.Address, "/state", nil) })
	keepsTalking("after the agent has started without a master")
	awaitGreeting(t, "127.0.0.1:31972", "server.test")
	c.Master.Start()
	c.Wait()
	c.End()
	awaitDisconnected(t, a)
}

// sizeOfOnly returns the size of the one file that matches a pattern.
func sizeOfOnly(t *testing.T, pattern string) int64 {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	if len(files) != 1 {
		t.Fatalf("%s matches %q", pattern, files)
	}
	info, err := os.Stat(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// The plugin is killed while it connects containers, and again while it disconnects them.
func TestClusterNetworkKilledHalfway(t *testing.T) { //nolint:paralleltest // see above
	const count = 20
	c, a := withClusterNetwork(t, "range = \"10.244.0.0/16\"\nblock_size = 8", nil)
	f := cluster.Subscribe(t, c, ofPrincipal("shop"))
	var tasks []*mesos.TaskInfo
	for n := range count {
		small := cluster.Resources(cluster.Scalar("cpus", 0.05), cluster.Scalar("mem", 32))
		tasks = append(tasks, cluster.Shell(strconv.Itoa(n), greeter, joining(clusternet.Name), small))
	}
	killWhen := func(halfway func(veths int) bool) {
		for deadline := time.Now().Add(cluster.Timeout); !halfway(len(interfacesLike(t, "mzc"))) && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		killClusterPlugin(t, a)
	}
	f.Launch(tasks...)
	killWhen(func(veths int) bool { return veths > 0 })
	line, seen := "", map[netip.Addr]bool{}
	for n := range count {
		address := clusterAddress(t, f, strconv.Itoa(n))
		seen[address] = true
		line += fmt.Sprintf("until busybox nc -w 5 %s 80 </dev/null; do sleep 0.1; done\n", address)
	}
	if veths := interfacesLike(t, "mzc"); len(seen) != count || len(veths) != count {
		t.Errorf("%d tasks have the addresses %v and the veths %q", count, seen, veths)
	}
	if out := f.Output(a, "client", line, joining(clusternet.Name)); len(strings.Fields(out)) != count {
		t.Errorf("the client prints %q", out)
	}
	for n := range count {
		f.Kill(strconv.Itoa(n), time.Second)
	}
	killWhen(func(veths int) bool { return veths < count })
	awaitDisconnected(t, a)
}

// The plugin makes several kinds of system calls to connect and disconnect a container. The test kills it before the
// first call of each kind, and before the last.
func TestClusterNetworkKilledAtEachStep(t *testing.T) { //nolint:paralleltest // see above
	c := newWithClusterNetwork(t, `range = "10.248.0.0/16"`, nil)
	a, watcher := c.Agents[0], fault.New(t, "isolator-cluster")
	a.Through = watcher.Through()
	c.Start()
	f, on := cluster.Subscribe(t, c, ofPrincipal("shop")), joining(clusternet.Name)
	f.Run(cluster.Shell("server", greeter, on))
	line := fmt.Sprintf("until busybox nc -w 5 %s 80 </dev/null; do sleep 0.1; done", clusterAddress(t, f, "server"))
	run := func(id string, planned *fault.Fault) {
		watcher.Plan(planned)
		f.Output(a, id, line, on)
		cluster.Eventually(t, "only the server is left", func() error {
			if left := leftOnClusterNetwork(t, a); len(left) != 3 {
				return fmt.Errorf("after %+v: %q", planned, left)
			}
			return nil
		})
	}
	run("undisturbed", nil)
	counts := map[fault.Step]int{}
	for _, step := range watcher.Steps() {
		counts[step]++
	}
	tasks := 0
	for step, count := range counts {
		for _, pass := range slices.Compact([]int{0, count - 1}) {
			t.Logf("killing the plugin at %q, after %d of them", step, pass)
			tasks++
			run(strconv.Itoa(tasks), &fault.Fault{At: step, Pass: pass})
			watcher.Plan(nil)
			a.Kill() // restarting the agent resets its backoff for restarting the plugin
			c.Restart(a)
		}
	}
	if watcher.Hits() < len(counts)/2 || len(counts) == 0 {
		t.Errorf("the plugin was killed only %d times in %d steps", watcher.Hits(), len(counts))
	}
}

// After a reboot, the plugin's records describe kernel objects that no longer exist. The agent cleans up, and can launch tasks again.
func TestClusterNetworkAfterReboot(t *testing.T) { //nolint:paralleltest // see above
	c, a := withClusterNetwork(t, `range = "10.245.0.0/16"`, nil)
	f, on := cluster.Subscribe(t, c, ofPrincipal("shop")), joining(clusternet.Name)
	f.Run(cluster.Shell("before", greeter, on, publishing(31973, 80)), cluster.Shell("torn", greeter, on))
	a.Kill()
	for _, id := range []string{"before", "torn"} {
		if err := syscall.Kill(cluster.InitOf(t, f.Latest(id)).PID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	copied := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(filepath.Join(copied, "containers"), os.DirFS(filepath.Join(clusterDataDir(a), "containers"))); err != nil {
		t.Fatal(err)
	}
	if r := cluster.Command(t, "isolator-cluster", "remove", copied); r.Status != 0 || len(interfacesLike(t, "mz")) > 0 {
		t.Fatalf("remove the network from the kernel: %s", r)
	}
	torn := f.Latest("torn").GetContainerStatus().GetContainerId().GetValue()
	if err := os.Truncate(filepath.Join(clusterDataDir(a), "containers", a.Instance(), torn, "record.json"), 0); err != nil {
		t.Fatal(err)
	}
	c.Restart(a)
	awaitDisconnected(t, a)
	f.Run(cluster.Shell("after", greeter, on, publishing(31974, 80)))
	awaitGreeting(t, "127.0.0.1:31974", "server.test")
}

func wantFailure(t *testing.T, f *cluster.Framework, id, want string, changes ...cluster.Change) {
	t.Helper()
	f.Launch(cluster.Shell(id, "true", changes...))
	end := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if end.GetState() == mesos.TaskState_TASK_FINISHED || !strings.Contains(end.GetMessage(), want) {
		t.Errorf("%s is %s with the message %q, want one with %q", id, end.GetState(), end.GetMessage(), want)
	}
}

func TestClusterNetworkRefusesBadTasks(t *testing.T) { //nolint:paralleltest // see above
	s := newSite(t)
	s.bridge("blue", 246)
	c, a := withClusterNetwork(t, "range = \"10.247.0.0/28\"\nblock_size = 8", s.isolator)
	f, on := cluster.Subscribe(t, c, ofPrincipal("shop")), joining(clusternet.Name)
	wantFailure(t, f, "two", `can't have another network`, joining("blue", clusternet.Name))
	wantFailure(t, f, "address", "remove the address from the task", on, func(t *mesos.TaskInfo) {
		t.Container.NetworkInfos[0].IpAddresses = []*mesos.NetworkInfo_IPAddress{{IpAddress: proto.String("10.247.0.1")}}
	})
	wantFailure(t, f, "label", "label "+clusternet.ExposeLabel, on, withNetworkLabel(clusternet.ExposeLabel, "everything"))
	wantFailure(t, f, "hostname", "is not a host name", on, func(t *mesos.TaskInfo) { t.Container.Hostname = proto.String("a b") })
	f.Output(a, "fits", "true", on)
	second := cluster.Subscribe(t, c, ofPrincipal("second"))
	second.Output(a, "fits", "true", on)
	wantFailure(t, cluster.Subscribe(t, c, ofPrincipal("third")), "late", "10.247.0.0/28", on)
	awaitDisconnected(t, a)
}

func TestClusterNetworkWithoutHook(t *testing.T) { //nolint:paralleltest // see above
	c, a := withClusterNetwork(t, "", nil)
	f := cluster.Subscribe(t, c)
	wantFailure(t, f, "connected", "hook", joining(clusternet.Name))
	if out := f.Output(a, "plain", "echo runs"); out != "runs\n" {
		t.Errorf("a task on the agent's network prints %q", out)
	}
	awaitDisconnected(t, a)
}
