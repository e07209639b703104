package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// agentLink passes the master's messages to the state machine.
type agentLink struct{ daemon *agentDaemon }

func (l agentLink) Hello() *linkv1.Hello {
	s := l.daemon.loop.State()
	var capabilities []string
	if runtime.GOOS == "linux" && l.daemon.conf.Launcher != "posix" && s.TaskUser == "" {
		capabilities = append(capabilities, linkv1.ImageUsers)
	}
	return &linkv1.Hello{Version: version.Mezzo(), AgentId: s.AgentID, Instance: s.Instance, Epoch: s.Epoch, Capabilities: capabilities}
}

func (l agentLink) Welcomed(conn, master string, epoch uint64, w *linkv1.Welcome) {
	l.daemon.ports.KeepMaster(master)
	l.daemon.welcome.Store(w)
	if err := l.daemon.durable.SaveGuarded(!w.GetAnonymousClients()); err != nil {
		l.daemon.Log.Warn("cannot remember for the next start whether executors need their tokens", "error", err)
	}
	local, _ := l.daemon.source.Load().(netip.Addr)
	l.daemon.loop.Post(agent.MasterConnected{Conn: agent.ConnID(conn), Epoch: epoch, Address: master, Local: local, Welcome: w})
}

// likelyIP predicts which address the agent will advertise in place of a loopback address. Recovered tasks' checks need that
// address before a master has answered. A UDP dial gets the address from the routing table without sending any packets.
func (a *agentDaemon) likelyIP(configured string) string {
	if configured != "localhost" && !net.ParseIP(configured).IsLoopback() {
		return configured
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).Dial("udp", a.masters()[0])
	if err != nil {
		return configured
	}
	defer conn.Close()
	if local, ok := conn.LocalAddr().(*net.UDPAddr); ok && !local.IP.IsLoopback() {
		return local.IP.String()
	}
	return configured
}

// notingSource wraps dial so that it stores each connection's local address in a.source.
func (a *agentDaemon) notingSource(dial link.Dial) link.Dial {
	return func(ctx context.Context, master string) (net.Conn, error) {
		conn, err := dial(ctx, master)
		if transport.IsRefusal(err) {
			a.refused.Store(true)
		}
		if err != nil {
			return nil, err
		}
		local, _ := conn.LocalAddr().(*net.TCPAddr) // nil for a Unix socket
		a.source.Store(local.AddrPort().Addr())
		return conn, nil
	}
}

func (l agentLink) Received(conn string, msg *linkv1.ToAgent) {
	l.daemon.beginTrace(msg)
	l.daemon.loop.Post(agent.MasterMessage{Conn: agent.ConnID(conn), Msg: msg})
}

var _ link.SlowAgent = agentLink{}

// Settle implements link.SlowAgent.
func (l agentLink) Settle(ctx context.Context) { _ = l.daemon.loop.Settle(ctx) } // fails only if the connection or the agent is ending

func (l agentLink) Gone(conn string) {
	l.daemon.loop.Post(agent.MasterGone{Conn: agent.ConnID(conn)})
}

type masterPort struct{ daemon *agentDaemon }

func (p masterPort) Send(conn agent.ConnID, msg *linkv1.ToMaster) {
	p.daemon.endTrace(msg.GetUpdate())
	p.daemon.sendDecorated(string(conn), msg)
}
func (p masterPort) Redial(conn agent.ConnID) { p.daemon.client.Redial(string(conn)) }

const identityPause = 10 * time.Second

// durablePort writes state that must survive a crash of the machine.
type durablePort struct {
	daemon *agentDaemon
	ctx    context.Context //nolint:containedctx // ends with the agent
}

func (p durablePort) Sync(id uint64, op agent.Durable) {
	p.daemon.durable.Apply(op, func(err error) {
		saved, operations := op.(agent.SaveOperations)
		if errors.Is(err, durable.ErrFull) && operations {
			p.daemon.loop.Post(agent.Synced{ID: id, Full: true})
			return
		}
		if errors.Is(err, durable.ErrFull) {
			p.daemon.Log.Error("disk full: waiting to write the agent's identity", "error", err)
			time.AfterFunc(identityPause, func() { p.Sync(id, op) })
			return
		}
		if err != nil {
			p.daemon.fail(fmt.Errorf("write the agent's identity: %w", err))
			return
		}
		if operations {
			p.daemon.changeFolders(p.ctx, id, saved.Volumes)
		}
		p.daemon.loop.Post(agent.Synced{ID: id})
	})
}

func (a *agentDaemon) fail(err error) {
	select {
	case a.failed <- err:
	default: // the agent is already ending
	}
}

type processPort struct{ daemon *agentDaemon }

func (p processPort) Exit(e agent.Exit) {
	select {
	case p.daemon.exited <- e:
	default: // the agent is already ending
	}
}

// sendDecorated passes a message through the hooks, and sends it to the master. Two kinds of message skip the hooks:
// pongs, which must never wait, and executors' messages, which could pile up.
func (a *agentDaemon) sendDecorated(conn string, msg *linkv1.ToMaster) {
	if len(a.hooks) == 0 || msg.GetPong() != nil || msg.GetMessage() != nil {
		a.client.Send(conn, msg)
		return
	}
	a.outbox.Add(msg, func(msg *linkv1.ToMaster) { a.client.Send(conn, msg) })
}

const fullPause = time.Second

// runsPort writes to the run store. Writes block while the store has no disk space, because the agent must not act on unsaved state.
type runsPort struct {
	daemon *agentDaemon
	ctx    context.Context //nolint:containedctx // ends with the agent
}

func (p runsPort) Append(ops ...record.Op) error {
	for waited := false; ; waited = true {
		err := p.daemon.runs.Append(ops...)
		if !errors.Is(err, runstore.ErrFull) {
			return err
		}
		if !waited {
			p.daemon.Log.Error("disk full: waiting for space before reporting on tasks", "error", err)
		}
		if backoff.Sleep(p.ctx, fullPause) != nil {
			return err
		}
	}
}
