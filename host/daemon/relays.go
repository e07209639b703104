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

// listenBehindRelays listens on a socket that tasks can't reach, if the kernel would let them block it. Otherwise, it returns nil. shared
// is the folder of the socket that the agent has without relays.
func (a *agentDaemon) listenBehindRelays(shared string) (net.Listener, error) {
	c := relay.Config{Folder: filepath.Join(a.runtimeDir(), a.durable.Instance()+".relays"), Shared: shared, Log: a.Log}
	if _, err := os.Stat(c.Folder); err != nil && (!isRoot() || canRefuseFiles()) { // if it exists, executors may use it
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

// sweepRelays ends the relays of principals without executors, until ctx ends.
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

// closeRelays ends the relays. Their folders stay as long as executors may use them.
func (a *agentDaemon) closeRelays() {
	if s := a.State(); s != nil || len(a.contents.Checkpoints) == 0 {
		for range 2 { // the first time spares those that are new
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

// relayedContainers gives executors the sockets of their principals, if the agent has relays.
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
