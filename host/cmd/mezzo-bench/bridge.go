package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// bridgeName is the name of bridgeNetwork.
const bridgeName = "bench"

const bridgeNetwork = `{"cniVersion": "1.0.0", "name": "bench", "plugins": [
	{"type": "bridge", "bridge": "bench0", "isGateway": true, "ipMasq": true, "ipam": {
		"type": "host-local", "dataDir": %q, "ranges": [[{"subnet": "10.250.0.0/16"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
	{"type": "portmap", "capabilities": {"portMappings": true}},
	{"type": "firewall"}
]}`

// addBridge gives the agent bridgeNetwork, and waits until a task can join it.
func (c *defaultCluster) addBridge(ctx context.Context) error {
	c.notes = append(c.notes, "CNI plugins: bridge with host-local, portmap, firewall")
	dir := filepath.Join(c.dir, "cni")
	network := fmt.Appendf(nil, bridgeNetwork, filepath.Join(dir, "leases"))
	config, readErr := os.ReadFile(c.path("agent.hcl"))
	agent, err := c.pid("agent")
	if err := cmp.Or(readErr, err, os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "bench.conflist"), network, 0o600)); err != nil {
		return err
	}
	config = fmt.Appendf(config, "plugin \"isolator\" \"cni\" {\n  config {\n    config_dir = %q\n  }\n}\n", dir)
	if err := os.WriteFile(c.path("agent.hcl"), config, 0o600); err != nil {
		return err
	}
	if _, err := c.mezzo(ctx, "plugin", "lock", c.path("agent.hcl")); err != nil {
		return err
	}
	if err := syscall.Kill(agent, syscall.SIGKILL); err != nil { // init restarts it with the new plugin
		return err
	}
	return retry(ctx, func() error {
		_, err := c.mezzo(ctx, "run", "--network", bridgeName, "/bin/true")
		return err
	})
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
