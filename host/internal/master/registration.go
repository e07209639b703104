package master

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"google.golang.org/protobuf/proto"
)

// conn is an agent's connection.
type conn struct {
	id         ConnID
	principal  string
	peer       string // the agents with which this one shares limits; see linkv1.Peer
	instance   string
	imageUsers bool // see linkv1.ImageUsers
	// agent is the id of the agent on the other end, or empty until it has registered.
	agent string
	// pending collects the chunks of an incomplete registration.
	pending *registration
	// held is the size of the registration that the master isn't done with yet. The connection may already have ended.
	held int
	// refersTo is the account that has this connection in its returning field, or nil.
	refersTo *account
	// waiting is the size of the messages that wait for the master to finish earlier work on the agent.
	waiting int
	// flooded is set once too many have waited.
	flooded bool
	// refused is set if the master has refused a registration before its last chunk. It ignores the rest.
	refused bool
}

// registration is what an agent sends when it registers, all chunks together.
type registration struct {
	report

	conn      ConnID
	from      *conn
	encoded   []byte // the agent's description, with its id
	version   string
	http      string
	instance  string
	principal string
	peer      string // the agents with which it shares limits; see linkv1.Peer
	taskUser  string
	refusal   string
	// principals maps the agent's frameworks to their principals, according to the agent.
	principals map[string]string
}

// register handles one chunk of a registration. The last one completes it.
func (m *Master) register(c *conn, ev AgentMessage) {
	if c.pending == nil && c.held > 0 {
		m.count(countDroppedMessages) // agents send the next registration only after an answer
		return
	}
	chunk := ev.Msg.GetRegister()
	if c.pending == nil && !c.refused {
		c.pending = &registration{
			conn: c.id, from: c, instance: c.instance, principal: c.principal, peer: c.peer,
			version: chunk.GetVersion(), http: chunk.GetHttpAddress(), taskUser: chunk.GetTaskUser(),
			refusal: display.Excerpt(chunk.GetRefusal(), maxRefusalText),
		}
	}
	if err := m.addChunk(c, ev); err != nil {
		c.pending, c.refused = nil, true
		m.refuseAgent(c.id, err.Error(), false)
	}
	if !chunk.GetLast() {
		return
	}
	r := c.pending
	c.pending, c.refused = nil, false
	if r != nil {
		m.registerWhole(r)
	}
}

// addChunk adds a chunk to the pending registration, if there is one.
func (m *Master) addChunk(c *conn, ev AgentMessage) error {
	r := c.pending
	switch {
	case r == nil:
		return nil
	case ev.invalid != nil:
		return ev.invalid
	case r.info == nil && ev.report.info == nil:
		return errors.New("the registration begins without a description of the agent")
	}
	m.discount(c, cmp.Or(r.info, ev.report.info).GetId().GetValue(), ev.report)
	m.shorten(c.peer, ev.report)
	if err := m.checkPeer(c.peer, ev.report.size); err != nil {
		return err
	}
	m.hold(c, ev.report.size)
	if r.info == nil {
		r.report = *ev.report
	} else {
		r.report.add(ev.report)
	}
	return nil
}

func (m *Master) refuseAgent(c ConnID, why string, shutdown bool) {
	m.release(m.conns[c])
	m.warn("agent refused", slog.String("reason", why))
	m.sendConn(c, &linkv1.ToAgent{Body: &linkv1.ToAgent_Refused{
		Refused: &linkv1.Refused{Reason: why, Shutdown: shutdown},
	}})
}

// shutDownGone tells an agent that was marked gone to end its tasks and itself.
func (m *Master) shutDownGone(c ConnID, at time.Time) {
	const ifRevoked = "; if its machine has been revoked, run `mezzo cluster leave` there"
	m.refuseAgent(c, "the agent was marked gone at "+at.Format(time.DateTime)+ifRevoked, true)
}

func (m *Master) registerWhole(r *registration) {
	if r.malformed > 0 {
		m.warn("malformed frameworks or tasks ignored", slog.String("hostname", r.info.GetHostname()), slog.Int("count", r.malformed))
	}
	if err := m.checkDomain(r.info); err != nil {
		m.refuseAgent(r.conn, err.Error(), false)
		return
	}
	if m.isDown(r.info.GetHostname(), r.http) {
		m.refuseAgent(r.conn, machineIsDown, true)
		return
	}
	id := r.info.GetId().GetValue()
	if id == "" {
		m.count(countRegisterAgent)
		m.registerNew(r)
		return
	}
	m.count(countReregisterAgent)
	m.dispatch(reregistration{id, r})
}

func (m *Master) checkDomain(info *mesos.AgentInfo) error {
	if info.GetDomain().GetFaultDomain() != nil && m.region == "" {
		return errors.New("the agent has a fault domain, but the master has none: set the master's region and zone")
	}
	if info.GetDomain().GetFaultDomain() == nil && m.cfg.RequireDomain {
		return errors.New("the master has require_agent_domain, but the agent has no fault domain: set the agent's region and zone")
	}
	return nil
}

// registerNew registers an agent without an id. If the agent just hasn't heard its id yet, it keeps that one.
func (m *Master) registerNew(r *registration) {
	if known := m.identitiesByInstance.first(r.instance); known != nil && r.instance != "" {
		r.info.Id = &mesos.AgentID{Value: proto.String(known.agent)}
		m.dispatch(reregistration{known.agent, r})
		return
	}
	m.removeReplaced(r)
	id := m.newAgentID()
	m.identities.put(&identity{agent: id, certificate: r.principal, instance: r.instance, hostname: r.info.GetHostname()})
	r.info.Id = &mesos.AgentID{Value: proto.String(id)}
	r.encoded = encode(r.info)
	m.inTurn(id, func() {
		m.changeAgent(id, registry.AdmitAgent{ID: id, Info: r.encoded, Certificate: r.principal}, func() { m.admit(id, r) })
	})
}

// newAgentID returns an id that no agent has. Agents may have registered with the ids that this master would assign next.
func (m *Master) newAgentID() string {
	for {
		id := fmt.Sprintf("%s-S%d", m.cfg.ID, m.nextAgent)
		m.nextAgent++
		_, changing := m.turns[id]
		if !changing && m.agents.get(id) == nil && m.goneAgents.get(id) == nil && !m.knownAgent(id) {
			return id
		}
	}
}

// removeReplaced removes a disconnected agent with the same address and certificate as a new one. Both are the same
// machine, which has lost its work directory.
func (m *Master) removeReplaced(r *registration) {
	if r.http == "" {
		return
	}
	m.agentsAt.each(r.http, func(a *Agent) {
		if !a.Connected && a.Principal == r.principal {
			m.removeAgent(a.ID, countRemovedRegistered, func(a *Agent) bool { return !a.Connected })
		}
	})
}

// reregistration is the complete registration of an agent that already has an id. The master sends it to itself.
type reregistration struct {
	agent string
	reg   *registration
}

func (ev reregistration) subject(*Master) subject { return agentSubject(ev.agent) }
func (ev reregistration) handle(m *Master) {
	m.inTurn(ev.agent, func() {
		if m.conns[ev.reg.conn] == nil {
			m.release(ev.reg.from)
			return
		}
		m.reregister(ev.agent, ev.reg)
	})
}

// reregister registers an agent that already has an id. It must be called in the agent's turn.
func (m *Master) reregister(id string, r *registration) {
	if err := m.checkCertificate(id, r); err != nil {
		m.refuseAgent(r.conn, err.Error(), false)
		return
	}
	r.encoded = encode(r.info)
	if gone := m.goneAgents.get(id); gone != nil {
		m.shutDownGone(r.conn, gone.since)
		return
	}
	if a := m.agents.get(id); a != nil {
		m.reregisterKnown(a, r)
		return
	}
	if old := m.recoveredAgents.get(id); old != nil {
		switch {
		case old.Hostname != r.info.GetHostname():
			m.refuseAgent(r.conn, hostnameChanged(old.Hostname, r), true)
		case bytes.Equal(old.Encoded, r.encoded) && m.certificateOf(id) == r.principal:
			m.admit(id, r)
		default:
			m.changeAgent(id, registry.UpdateAgent{ID: id, Info: r.encoded, Certificate: r.principal}, func() { m.admit(id, r) })
		}
		return
	}
	m.changeAgent(id, registry.MarkReachable{ID: id, Info: r.encoded, Certificate: r.principal}, func() { m.admit(id, r) })
}

// reregisterKnown reregisters an agent that has already registered with this master.
func (m *Master) reregisterKnown(a *Agent, r *registration) {
	if a.Connected && a.Conn == r.conn {
		m.release(r.from)
		m.welcomeBack(a, true)
		return
	}
	if a.Hostname != r.info.GetHostname() {
		m.refuseAgent(r.conn, hostnameChanged(a.Hostname, r), true)
		return
	}
	if a.Connected && differentHost(a.HTTPAddress, r.http) {
		// Two machines with copies of one work directory must not take turns. If the agent has moved, its old connection soon ends.
		m.pings[a.ID].successor = r.conn
		m.refuseAgent(r.conn, fmt.Sprintf("agent %s is still connected with the address %.300q: "+
			"if its address has changed, it can register within a minute; if this is another machine, %s", a.ID, a.HTTPAddress, startAnew), false)
		return
	}
	if a.Connected {
		m.hangUp(a)
	}
	m.budget.Then(func() {
		if bytes.Equal(a.Encoded, r.encoded) && m.certificateOf(a.ID) == r.principal {
			m.readmit(m.editAgent(a.ID), r)
			return
		}
		m.changeAgent(a.ID, registry.UpdateAgent{ID: a.ID, Info: r.encoded, Certificate: r.principal}, func() {
			m.readmit(m.editAgent(a.ID), r)
		})
	})
}

func hostnameChanged(old string, r *registration) string {
	return fmt.Sprintf("the agent's hostname has changed from %.300q to %.300q", old, r.info.GetHostname())
}

// differentHost reports whether two host:port addresses name different hosts. It returns false if either has no host.
func differentHost(a, b string) bool {
	x, _, err := net.SplitHostPort(a)
	y, _, err2 := net.SplitHostPort(b)
	return err == nil && err2 == nil && x != "" && y != "" && x != y
}

// welcomeBack tells an agent that it is registered.
func (m *Master) welcomeBack(a *Agent, again bool) {
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{
		AgentId: a.ID, Reregistered: again, PingIntervalNanoseconds: m.cfg.PingInterval.Nanoseconds(),
		MaxMissedPings: int32(m.cfg.MaxMissedPings),
	}}})
}
