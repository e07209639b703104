package link

import (
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// warnAgain is how long a repeated warning about the connections of one peer is held back.
const warnAgain = time.Minute

// peers limits how many connections each peer can have. See linkv1.Peer.
type peers struct {
	most int
	log  *slog.Logger
	mu   sync.Mutex
	open map[string]*peer
}

// peer is the agents that share a part of the master's memory; see linkv1.Peer.
type peer struct {
	gate      *admit.Gate
	principal string // at the gate
	// queued is how many bytes wait to be sent to the peer.
	queued atomic.Int64

	// peers.mu guards these two.
	connections int
	warned      time.Time
}

// identity is who is at the other end of a connection.
type identity struct {
	address string
	// principal is the name in the client's certificate, or empty.
	principal string
	peer      *peer
	// refused is why the connection can't be used, or nil.
	refused error
}

// admit counts a connection until the returned one is closed, and sets who.peer. If the peer has too many, admit sets who.refused,
// so that it can be told. If it has twice as many, admit returns nil.
func (p *peers) admit(conn net.Conn, who *identity, gate *admit.Gate) net.Conn {
	name, n := linkv1.Peer(who.principal, who.address), 0
	if who.peer, n = p.add(name, gate); name != "" && n > p.most {
		why := fmt.Sprintf("too many agents connect as %q: the limit is %d connections; "+
			"give each agent its own certificate, or raise max_agents_per_certificate in the master's configuration", name, p.most)
		who.refused = status.Error(codes.ResourceExhausted, why)
		p.warn(name, why)
		if n > 2*p.most {
			p.remove(name)
			return nil
		}
	}
	return &countedConn{Conn: conn, closed: sync.OnceFunc(func() { p.remove(name) })}
}

// add counts a new connection, and returns the peer and how many it has now.
func (p *peers) add(name string, gate *admit.Gate) (*peer, int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[name] == nil {
		p.open[name] = &peer{gate: gate, principal: name + " (agent)"} // a client can have the same name
	}
	p.open[name].connections++
	return p.open[name], p.open[name].connections
}

func (p *peers) remove(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[name].connections--; p.open[name].connections == 0 {
		delete(p.open, name)
	}
}

func (p *peers) warn(name, why string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if one := p.open[name]; time.Since(one.warned) > warnAgain {
		one.warned = time.Now()
		p.log.Warn("refused an agent's connection", "reason", why)
	}
}

// countedConn calls closed when it is closed.
type countedConn struct {
	net.Conn

	closed func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// tinyMessage is the longest message that can do no harm when it's decoded.
const tinyMessage = 1 << 10

// decodeChecked decodes a message from an agent, unless that would take much more heap or stack than it has bytes.
func decodeChecked(data []byte, m proto.Message) error {
	if len(data) > tinyMessage {
		if err := protofield.Limit(linkv1.MaxParts, data, m.ProtoReflect().Descriptor()); err != nil {
			return fmt.Errorf("decode a message from an agent: %w", err)
		}
	}
	return proto.Unmarshal(data, m)
}
