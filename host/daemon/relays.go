package daemon

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/config"
	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/host/effect"
	"github.com/mezzo-cluster/mezzo/host/relay"
)

// listenBehindRelays listens on a private socket that only relays can reach, and starts the relays. It returns nil if the agent doesn't use
// relays, because it isn't root or the kernel can refuse descriptors. shared is the folder of the socket that is used without relays.
func (a *agentDaemon) listenBehindRelays(shared string) (net.Listener, error) {
	c := relay.Config{Folder: filepath.Join(a.runtimeDir(), a.durable.Instance()+".relays"), Shared: shared, Log: a.Log}
	if _, err := os.Stat(c.Folder); err != nil && (!isRoot() || canRefuseFiles()) { // if the folder exists, executors may still use it
		return nil, nil //nolint:nilnil // see above
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c.InitPath = config.Program(filepath.Dir(self), "mezzo-init")
	path, err := c.Upstream()
	if err != nil {
		return nil, err
	}
	_ = os.Remove(path)
	l, err := new(net.ListenConfig).Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, err
	}
	if a.executors.relays, err = relay.Open(c); err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// sweepRelays periodically stops the relays of principals that have no executors, until ctx ends.
func (a *agentDaemon) sweepRelays(ctx context.Context) {
	for a.executors.relays != nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Minute):
			a.executors.relays.Sweep(executorPrincipals(a.State()))
		}
	}
}

// closeRelays stops the relays. It keeps the folders that executors may still use.
func (a *agentDaemon) closeRelays() {
	if s := a.State(); s != nil || len(a.contents.Checkpoints) == 0 {
		for range 2 { // the first sweep skips recently requested relays
			a.executors.relays.Sweep(executorPrincipals(s))
		}
	}
	a.executors.relays.Close()
}

// executorPrincipals returns the principal of each executor that may use a socket. s may be nil.
func executorPrincipals(s *agent.State) (principals []string) {
	if s == nil {
		return nil
	}
	for e := range s.Executors() {
		if !e.CommandTask && e.State != agent.ExecutorTerminated {
			principals = append(principals, e.Principal)
		}
	}
	return principals
}

// relayedContainers gives each executor its principal's socket, if the agent uses relays.
type relayedContainers struct {
	effect.Containers

	daemon *agentDaemon
}

func (c relayedContainers) Launch(ctx context.Context, s containerizer.Spec) (err error) {
	if relays := c.daemon.executors.relays; relays != nil && s.Socket != "" {
		if s.Socket, err = relays.Socket(s.Principal); err != nil {
			c.daemon.Post(agent.ContainerEvent{Event: containerizer.Failed{ID: s.ID, Message: err.Error()}})
			return err
		}
	}
	return c.Containers.Launch(ctx, s)
}
