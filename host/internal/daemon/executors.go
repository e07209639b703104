package daemon

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/relay"
	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/executorapi"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

type executorService struct {
	api     *executorapi.API
	socket  string // the shared socket's path, or "" if sockets are off; relayedContainers substitutes each principal's own socket
	web     *api.Server
	sockets *relay.Set      // nil if sockets are off
	calls   *endpoint.Calls // shared with the operator API
}

// Recovered returns a channel that is closed once the agent has recovered.
func (a *agentDaemon) Recovered() <-chan struct{} { return a.ready }

// Post queues an event for the state machine. The agent must have recovered.
func (a *agentDaemon) Post(e agent.Event) { a.recovered.Load().Post(e) }

// executorRoute returns the route that serves the executor API on the agent's port.
func (a *agentDaemon) executorRoute() endpoint.Route {
	return a.executors.api.Route(func() bool {
		guarded, known := a.Authenticates()
		if !known { // no master has answered yet; use the saved setting, so that executors can still reconnect
			guarded = a.durable.Guarded()
		}
		return guarded && a.conf.AuthenticateHTTPExecutors
	})
}

// AwaitRoom implements executorapi.Agent.
func (a *agentDaemon) AwaitRoom(ctx context.Context) error {
	return a.client.AwaitRoom(ctx)
}

// listenForExecutors serves the executor API on Unix sockets. Even containers that can't reach the agent's port can
// connect to the sockets, so the sockets always require a token.
func (a *agentDaemon) listenForExecutors() (err error) {
	a.executors.calls = endpoint.NewCalls()
	a.executors.api = executorapi.New(a, a.executors.calls, a.conf.ExecutorHeartbeatInterval)
	if !a.conf.HTTPExecutorDomainSockets {
		return nil
	}
	path := filepath.Join(a.runtimeDir(), a.durable.Instance()+".executors", "agent.sock")
	if a.executors.sockets, err = a.openSockets(filepath.Dir(path)); err != nil {
		return fmt.Errorf("listen for executors: %w (use a shorter runtime_dir, or set http_executor_domain_sockets = false)", err)
	}
	a.executors.socket = path
	l := a.executors.sockets.Listener()
	handler := a.executors.api.Handler(a.gate)
	a.executors.web = api.Serve(l, a.measured.Wrap(handler), nil, listener.ExecutorConnections(), api.Machine, a.Log)
	return nil
}
