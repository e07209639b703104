package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/containernetworking/cni/libcni"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// debianPlugins is where Debian's package containernetworking-plugins has the CNI plugins.
const debianPlugins = "/usr/lib/cni"

func newNetworks(r *report, bin *string) *cobra.Command {
	c := &defaultCluster{}
	cmd := &cobra.Command{
		Use: "networks", Short: "Measure containers that each get an address on a CNI bridge",
		Long: `Launches containers that join a bridge network, all at once, and kills them. As a baseline, it runs
the network's CNI plugins directly on the same number of network namespaces. Requires the Debian
packages containernetworking-plugins and iptables.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context(), r, *bin, c.measureBridge) },
	}
	countFlag(cmd, &c.tasks, "containers", 250, "how many containers to launch at once")
	return cmd
}

func (c *defaultCluster) measureBridge(ctx context.Context) ([]figure, error) {
	network, err := c.addBridge(ctx)
	if err != nil {
		return nil, err
	}
	add, del, err := callPlugins(ctx, c.dir, network, c.tasks)
	if err != nil {
		return nil, err
	}
	launch, destroy, err := launchConnected(ctx, c, c.tasks)
	return []figure{
		{"cni_add_seconds", "s", add, ""},
		{"launch_seconds", "s", launch, fmt.Sprintf("%.2f", add*1.25)},
		{"cni_del_seconds", "s", del, ""},
		{"destroy_seconds", "s", destroy, fmt.Sprintf("%.2f", del*1.25)},
	}, err
}

// bridgeName is the name of bridgeNetwork.
const bridgeName = "bench"

const bridgeNetwork = `{"cniVersion": "1.0.0", "name": "bench", "plugins": [
	{"type": "bridge", "bridge": "bench0", "isGateway": true, "ipMasq": true, "ipam": {
		"type": "host-local", "dataDir": %q, "ranges": [[{"subnet": "10.250.0.0/16"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
	{"type": "portmap", "capabilities": {"portMappings": true}},
	{"type": "firewall"}
]}`

// addBridge gives the agent bridgeNetwork, and waits until a task can join it.
func (c *defaultCluster) addBridge(ctx context.Context) (*libcni.NetworkConfigList, error) {
	c.notes = append(c.notes, "CNI plugins: bridge with host-local, portmap, firewall")
	dir := filepath.Join(c.dir, "cni")
	network := fmt.Appendf(nil, bridgeNetwork, filepath.Join(dir, "leases"))
	config, readErr := os.ReadFile(c.path("agent.hcl"))
	agent, err := c.pid("agent")
	if err := cmp.Or(readErr, err, os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "bench.conflist"), network, 0o600)); err != nil {
		return nil, err
	}
	config = fmt.Appendf(config, "plugin \"isolator\" \"cni\" {\n  config {\n    config_dir = %q\n  }\n}\n", dir)
	if err := os.WriteFile(c.path("agent.hcl"), config, 0o600); err != nil {
		return nil, err
	}
	if _, err := c.mezzo(ctx, "plugin", "lock", c.path("agent.hcl")); err != nil {
		return nil, err
	}
	if err := syscall.Kill(agent, syscall.SIGKILL); err != nil { // init restarts it with the new plugin
		return nil, err
	}
	err = retry(ctx, func() error {
		_, err := c.mezzo(ctx, "run", "--network", bridgeName, "/bin/true")
		return err
	})
	if err != nil {
		return nil, err
	}
	return libcni.NetworkConfFromBytes(network)
}

// callPlugins measures how long the CNI plugins take to connect and to disconnect network namespaces.
func callPlugins(ctx context.Context, dir string, network *libcni.NetworkConfigList, n int) (add, del float64, err error) {
	lib := libcni.NewCNIConfigWithCacheDir([]string{debianPlugins}, filepath.Join(dir, "cache"), nil)
	containers := make([]*libcni.RuntimeConf, n)
	for i := range containers {
		name := fmt.Sprintf("mezzo-bench-%d-%d", os.Getpid(), i)
		if out, err := exec.CommandContext(ctx, "ip", "netns", "add", name).CombinedOutput(); err != nil {
			return 0, 0, fmt.Errorf("ip netns add: %w: %s", err, out)
		}
		defer exec.Command("ip", "netns", "delete", name).Run() //nolint:errcheck // what is left is empty
		containers[i] = &libcni.RuntimeConf{ContainerID: name, NetNS: "/run/netns/" + name, IfName: "eth0"}
	}
	connect := func(c *libcni.RuntimeConf) error {
		_, err := lib.AddNetworkList(ctx, network, c)
		return err
	}
	disconnect := func(c *libcni.RuntimeConf) error { return lib.DelNetworkList(ctx, network, c) }
	// The first container creates the shared chains of the firewall. If two try that at once, one fails.
	for _, first := range containers[:min(1, n)] {
		if err := errors.Join(connect(first), disconnect(first)); err != nil {
			return 0, 0, err
		}
	}
	if add, err = together(containers, connect); err != nil {
		return 0, 0, err
	}
	del, err = together(containers, disconnect)
	return add, del, err
}

// together calls f for all containers, several at a time, and returns how many seconds that took.
func together(containers []*libcni.RuntimeConf, f func(*libcni.RuntimeConf) error) (float64, error) {
	const atOnce = 16
	var g errgroup.Group
	g.SetLimit(atOnce)
	began := time.Now()
	for _, c := range containers {
		g.Go(func() error { return f(c) })
	}
	err := g.Wait()
	return time.Since(began).Seconds(), err
}

// launchConnected launches and kills tasks on the bridge, and returns how many seconds each of that took.
func launchConnected(ctx context.Context, c *defaultCluster, n int) (launch, destroy float64, err error) {
	s, err := c.subscribe(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer s.close(ctx) //nolint:errcheck // the cluster ends anyway
	offer, err := s.offer(ctx, float64(n)*taskCPUs)
	if err != nil {
		return 0, 0, err
	}
	var tasks []*mesos.TaskInfo
	for i := range n {
		t := sleeper(fmt.Sprintf("connected-%d", i), offer)
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{Name: new(bridgeName)}}}
		tasks = append(tasks, t)
	}
	began := time.Now()
	if err := s.launch(ctx, offer, tasks); err != nil {
		return 0, 0, err
	}
	if err := s.awaitAll(ctx, n, mesos.TaskState_TASK_RUNNING); err != nil {
		return 0, 0, err
	}
	launch = time.Since(began).Seconds()
	began = time.Now()
	for _, t := range tasks {
		if err := s.send(ctx, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: t.TaskId}}); err != nil {
			return 0, 0, err
		}
	}
	if err := s.awaitAll(ctx, n, mesos.TaskState_TASK_KILLED); err != nil {
		return 0, 0, err
	}
	err = c.awaitDisconnected(ctx)
	return launch, time.Since(began).Seconds(), err
}

// awaitDisconnected waits until the isolators have no more records of containers. The agent doesn't wait that long before it reports the
// end of a task.
func (c *defaultCluster) awaitDisconnected(ctx context.Context) error {
	plugins := c.path("agent", "plugins")
	onBridge, _ := filepath.Glob(filepath.Join(plugins, "isolator-cni", "*", "*", "record.json"))
	left, err := filepath.Glob(filepath.Join(plugins, "isolator-cluster", "containers", "*", "*", "record.json"))
	left = append(left, onBridge...)
	for len(left) > 0 { // listing them again each time would take CPU time from what is measured
		if _, err := os.Stat(left[0]); errors.Is(err, os.ErrNotExist) {
			left = left[1:]
			continue
		}
		if backoff.Sleep(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("up to %d containers are still connected: %w", len(left), ctx.Err())
		}
	}
	return err
}

// awaitAll waits until n tasks have reached a state.
func (s *testScheduler) awaitAll(ctx context.Context, n int, want mesos.TaskState) error {
	for reached := 0; reached < n; {
		e, err := s.next(ctx, scheduler.Event_UPDATE)
		if err != nil {
			return fmt.Errorf("%d of %d tasks are %s: %w", reached, n, want, err)
		}
		status := e.event.GetUpdate().GetStatus()
		if err := s.acknowledge(ctx, status); err != nil {
			return err
		}
		switch status.GetState() {
		case want:
			reached++
		case mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING:
		default:
			return fmt.Errorf("task %s: %s: %s", status.GetTaskId().GetValue(), status.GetState(), status.GetMessage())
		}
	}
	return nil
}
