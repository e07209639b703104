package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/relay"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/effect"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// openSockets opens the sockets for executors. shared is the folder of the socket that earlier releases used.
func (a *agentDaemon) openSockets(shared string) (*relay.Set, error) {
	return relay.Open(relay.Config{Folder: filepath.Join(a.runtimeDir(), a.durable.Instance()+".relays"), Shared: shared, Control: relay.RefuseFiles, Log: a.Log})
}

// sweepSockets periodically closes the sockets of principals that have no executors, until ctx ends.
func (a *agentDaemon) sweepSockets(ctx context.Context) {
	for a.executors.sockets != nil && backoff.Sleep(ctx, time.Minute) == nil {
		a.executors.sockets.Sweep(executorPrincipals(a.State()))
	}
}

// closeSockets closes the sockets for executors. It keeps the folders that executors may still use.
func (a *agentDaemon) closeSockets() {
	if a.executors.web == nil {
		return
	}
	a.executors.web.Stop()
	if s := a.State(); s != nil || !a.hadContainers {
		for range 2 { // the first sweep skips recently requested sockets
			a.executors.sockets.Sweep(executorPrincipals(s))
		}
	}
	a.executors.sockets.Close()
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

// relayedContainers gives each executor its principal's socket.
type relayedContainers struct {
	effect.Containers

	daemon *agentDaemon
}

func (c relayedContainers) Launch(ctx context.Context, s containerizer.Spec) (err error) {
	if s.Socket != "" {
		if s.Socket, err = c.daemon.executors.sockets.Socket(s.Principal); err != nil {
			c.daemon.Post(agent.ContainerEvent{Event: containerizer.Failed{ID: s.ID, Message: err.Error()}})
			return err
		}
	}
	return c.Containers.Launch(ctx, s)
}
