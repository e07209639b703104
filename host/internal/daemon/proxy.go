package daemon

import (
	"context"
	"net"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/proxy"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/link"
)

// newProxy returns the master's end of the proxy for agents.
func (m *masterDaemon) newProxy() *proxy.Proxy {
	return proxy.New(proxy.Config{Connection: m.connectionOf, OpenTunnel: m.link.OpenTunnel, Control: m.control, Audit: m.audit})
}

// connectionOf returns the ID of an agent's connection.
func (m *masterDaemon) connectionOf(agent string) (string, error) {
	s := m.State()
	if s == nil {
		return "", endpoint.NotLeading()
	}
	if a := s.Agent(agent); a != nil && a.Connected {
		return string(a.Conn), nil
	}
	if _, gone := s.Gone(agent); gone || view.AgentObject(s, agent) == nil {
		return "", endpoint.Errorf(http.StatusNotFound, "There is no agent %s", agent)
	}
	// Not 503: that makes clients look for another master.
	return "", endpoint.Errorf(http.StatusBadGateway, "Agent %s isn't connected to the master", agent)
}

// Answer implements link.TunnelHandler.
func (h linkHandler) Answer(ctx context.Context, request string, question []byte, admitted func()) ([]byte, error) {
	return h.epoch.daemon.proxy.Answer(ctx, request, question, admitted)
}

// Tunnel implements link.TunnelAgent.
func (l agentLink) Tunnel(ctx context.Context, conn net.Conn, ask link.Ask) {
	proxy.Serve(ctx, conn, ask, l.daemon.measured.Wrap(l.daemon.handler), l.daemon.Log)
}

var (
	_ link.TunnelHandler = linkHandler{}
	_ link.TunnelAgent   = agentLink{}
)
