package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/api/executorapi"
	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/relay"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// executorService is the agent's executor API with its Unix socket.
type executorService struct {
	api      *executorapi.API
	socket   string // empty without one
	web      *webServer
	relays   *relay.Set // nil if executors connect to the agent itself
	messages waitingMessages
	calls    *endpoint.Calls // shared with the operator API
}

// waitingMessages limits the messages for executors that wait for the state machine. They may get lost, and frameworks can send
// any number of them. Each principal has its own room. The zero value is ready.
type waitingMessages struct {
	mu    sync.Mutex
	bytes map[string]int64 // by principal
}

const maxWaitingMessages, messageOverhead = 32 << 20, 8 << 10

func sizeOfMessage(m *linkv1.FrameworkMessage) int64 {
	return messageOverhead + int64(len(m.GetData()))
}

// admit counts a message, or returns false if there is no room for it. The caller calls release after it has posted the message.
// That blocks until the loop has handled the message, or has stopped.
func (w *waitingMessages) admit(loop *agentLoop, m *linkv1.FrameworkMessage) (release func(), ok bool) {
	whose, size := "", sizeOfMessage(m) // an unknown framework has no executor yet that could get the message
	if f := loop.State().Framework(m.GetFrameworkId()); f != nil {
		whose = f.Principal
	}
	return func() {
		_ = loop.Settle(context.Background())
		w.add(whose, -size)
	}, w.add(whose, size)
}

// add changes what a principal's messages take, unless that would be too much.
func (w *waitingMessages) add(principal string, size int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch sum := w.bytes[principal] + size; {
	case sum > maxWaitingMessages:
		return false
	case sum == 0:
		delete(w.bytes, principal)
	case w.bytes == nil:
		w.bytes = map[string]int64{principal: sum}
	default:
		w.bytes[principal] = sum
	}
	return true
}

// Post queues an event for the state machine. The agent must have recovered.
func (a *agentDaemon) Post(e agent.Event) { a.recovered.Load().Post(e) }

// executorRoute returns the executor API for the agent's port.
func (a *agentDaemon) executorRoute() endpoint.Route {
	return a.executors.api.Route(func() bool {
		guarded, known := a.Authenticates()
		if !known { // executors must be able to return while no master is there
			guarded = a.durable.Guarded()
		}
		return guarded && a.conf.AuthenticateHTTPExecutors
	}, httpConnections()/4, a.budget)
}

// listenForExecutors serves the executor API on a Unix socket. Containers that can't reach the agent's port can connect to it, so
// it always needs a token.
func (a *agentDaemon) listenForExecutors() error {
	a.executors.calls = endpoint.NewCalls()
	a.executors.calls.Budget = a.budget
	a.executors.api = executorapi.New(a, a.executors.calls, a.conf.ExecutorHeartbeatInterval)
	if !a.conf.HTTPExecutorDomainSockets {
		return nil
	}
	path := filepath.Join(a.runtimeDir(), a.durable.Instance()+".executors", "agent.sock")
	l, err := a.listenBehindRelays(filepath.Dir(path))
	if l == nil && err == nil {
		l, err = listenForAll(path)
	}
	if err != nil {
		return fmt.Errorf("listen for executors: %w (use a shorter runtime_dir, or set http_executor_domain_sockets = false)", err)
	}
	a.executors.socket = path
	handler := a.executors.api.Handler(func() bool { return true }, connectionsOn(l)/4, a.budget)
	a.executors.web, err = serveHTTP(l, handler, a.measured, secured{}, a.Log)
	return err
}

// listenForAll listens on a Unix socket that every user can connect to. It replaces the socket of an agent that was killed.
func listenForAll(path string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o711); err != nil {
		return nil, err
	}
	_ = os.Remove(path)
	l, err := (&net.ListenConfig{Control: refuseFiles}).Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.Chmod(filepath.Dir(path), 0o711), os.Chmod(path, 0o666)); err != nil { //nolint:gosec // tokens protect it
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// closeExecutorSocket closes the socket. Its folder stays as long as containers may have it mounted.
func (a *agentDaemon) closeExecutorSocket() {
	if a.executors.web == nil {
		return
	}
	a.executors.web.stop()
	if a.executors.relays != nil {
		a.closeRelays()
		return
	}
	_ = os.Remove(a.executors.socket) // a server that had no time to start leaves it
	mounted := len(a.contents.Checkpoints) > 0
	if s := a.State(); s != nil {
		mounted = len(executorPrincipals(s)) > 0
	}
	if !mounted {
		_ = os.Remove(filepath.Dir(a.executors.socket))
	}
}

// resizePort changes the size of executors' containers.
type resizePort struct {
	daemon *agentDaemon
	ctx    context.Context //nolint:containedctx // ends with the agent
}

func (p resizePort) Resize(r agent.Resize) {
	go func() {
		ctx, cancel := context.WithTimeout(p.ctx, p.daemon.conf.LaunchTimeout)
		defer cancel()
		answer := agent.Resized{Container: r.Container}
		if err := p.daemon.containers.Update(ctx, r.Container, r.Resources, r.Limits); err != nil {
			answer.Err, answer.Overdrawn = err.Error(), sdk.CodeOf(err) == sdk.ResourceExhausted
		}
		p.daemon.Post(answer)
	}()
}
