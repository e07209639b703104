package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"

	"github.com/hashicorp/hcl/v2"
)

// listener is an address to listen on.
type listener struct {
	attribute, address string
	// agents is set for the master's listener for agents. It needs mutual TLS even on loopback, where tasks can reach
	// it.
	agents bool
}

// listeners are the master's TCP listeners. AgentListen is empty for a Unix socket.
func (m *Master) listeners() []listener {
	all := []listener{{attribute: "listen", address: m.Listen}}
	if m.AgentListen != "" {
		all = append(all, listener{attribute: "agent_listen", address: m.AgentListen, agents: true})
	}
	return all
}

func (m *Master) checkListeners(content *hcl.BodyContent, block *hcl.Block) hcl.Diagnostics {
	diags := checkAdvertised(content, block, m.Listen, m.Advertise)
	diags = append(diags, m.checkAgentListen(content)...)
	diags = append(diags, m.checkRaft(content)...)
	return append(diags, checkOpen(content, block, m.Insecure, m.TLS, m.Authentication, m.listeners())...)
}

// checkAgentListen rejects a listener for agents on the port of the HTTP API, and one whose address agents can't learn.
func (m *Master) checkAgentListen(content *hcl.BodyContent) hcl.Diagnostics {
	diags := m.checkAgentAdvertise(content)
	attribute, ok := content.Attributes["agent_listen"]
	if !ok || m.AgentListen == "" {
		return diags
	}
	if _, port, _ := net.SplitHostPort(m.AgentListen); m.AgentListen == m.Listen && port != "0" {
		return append(diags, mistake(attribute.Expr.Range(), "Address used twice",
			"listen and agent_listen are both %s. Use two different ports.", m.Listen))
	}
	if m.Advertise == "" && unspecified(m.AgentListen) && loopback(m.Listen) {
		return append(diags, mistake(attribute.Expr.Range(), "No advertised address",
			"agent_listen = %q is on all addresses of the machine, but other machines can't reach listen = %q to ask for one. Set advertise to a host:port that they can reach.",
			m.AgentListen, m.Listen))
	}
	return diags
}

// checkAgentAdvertise rejects an address that no agent can connect to.
func (m *Master) checkAgentAdvertise(content *hcl.BodyContent) hcl.Diagnostics {
	attribute, ok := content.Attributes["agent_advertise"]
	if !ok || m.AgentAdvertise == "" {
		return nil
	}
	if m.AgentListen == "" {
		return hcl.Diagnostics{mistake(attribute.Expr.Range(), "No listener for agents",
			"agent_advertise = %q needs agent_listen. Without it, agents connect to a Unix socket.", m.AgentAdvertise)}
	}
	if _, port, _ := net.SplitHostPort(m.AgentAdvertise); unspecified(m.AgentAdvertise) || port == "0" {
		return hcl.Diagnostics{mistake(attribute.Expr.Range(), "Invalid advertised address",
			"No agent can connect to agent_advertise = %q. Set it to the host:port that agents should use.", m.AgentAdvertise)}
	}
	return nil
}

// ClientAddress returns the host:port that clients should use.
func (m *Master) ClientAddress() string {
	if m.Advertise != "" {
		return m.Advertise
	}
	return m.Listen
}

// AgentAddress returns the host:port that agents should use if their listener is bound to a TCP address. This is
// AgentAdvertise if it is set. Otherwise it is the bound address, or, for a listener on all addresses, the host from
// ClientAddress with the bound port.
func (m *Master) AgentAddress(bound string) string {
	return cmp.Or(m.AgentAdvertise, m.reachable(bound))
}

// reachable replaces the host of a listener on all addresses by that of ClientAddress.
func (m *Master) reachable(bound string) string {
	if !unspecified(bound) {
		return bound
	}
	host, _, _ := net.SplitHostPort(m.ClientAddress())
	_, port, _ := net.SplitHostPort(bound)
	return net.JoinHostPort(host, port)
}

func (a *Agent) checkListeners(content *hcl.BodyContent, block *hcl.Block) hcl.Diagnostics {
	diags := checkAdvertised(content, block, a.Listen, a.Advertise)
	return append(diags, checkOpen(content, block, a.Insecure, a.TLS, a.Authentication, []listener{
		{attribute: "listen", address: a.Listen},
	})...)
}

// checkAdvertised rejects an advertised address that nobody can connect to, and a listener on all addresses without an
// advertised address.
func checkAdvertised(content *hcl.BodyContent, block *hcl.Block, listen, advertise string) hcl.Diagnostics {
	if _, port, _ := net.SplitHostPort(advertise); advertise != "" && (unspecified(advertise) || port == "0") {
		return hcl.Diagnostics{mistake(content.Attributes["advertise"].Expr.Range(), "Invalid advertised address",
			"Nobody can connect to advertise = %q. Set it to the host:port that others should use.", advertise)}
	}
	if advertise != "" || !unspecified(listen) {
		return nil
	}
	at := block.DefRange
	if attribute, ok := content.Attributes["listen"]; ok {
		at = attribute.Expr.Range()
	}
	return hcl.Diagnostics{mistake(at, "No advertised address",
		"listen = %q is on all addresses of the machine. Set advertise to the host:port that others should use.", listen)}
}

// checkOpen rejects listeners that others can reach without TLS and authentication, unless `insecure = true` is set.
func checkOpen(content *hcl.BodyContent, block *hcl.Block, insecure bool, t *TLS, a []*Authentication, listeners []listener) hcl.Diagnostics {
	if insecure {
		return nil
	}
	var diags hcl.Diagnostics
	for _, l := range listeners {
		missing := l.missing(t, a)
		if missing == "" {
			continue
		}
		at := block.DefRange
		if attribute, ok := content.Attributes[l.attribute]; ok {
			at = attribute.Expr.Range()
		}
		remedy := "listen on 127.0.0.1"
		if l.agents {
			remedy = "remove agent_listen if all agents run on this machine"
		}
		diags = append(diags, mistake(at, "Unprotected listener", "%s = %q can be reached %s without %s. Add that, %s, or set insecure = true to allow it.",
			l.attribute, l.address, l.reach(), missing, remedy))
	}
	return diags
}

// reach returns who can connect to the listener, as part of a sentence.
func (l listener) reach() string {
	if loopback(l.address) {
		return "by every task on this machine"
	}
	return "from the network"
}

// missing returns the protection that the listener lacks, or "".
func (l listener) missing(t *TLS, a []*Authentication) string {
	switch {
	case l.agents && t == nil:
		return "mutual TLS (a tls block with ca_file)"
	case l.agents, loopback(l.address):
		return ""
	case t == nil && a == nil:
		return "TLS and authentication (a tls and an authentication block)"
	case t == nil:
		return "TLS (a tls block)"
	case a == nil:
		return "authentication (an authentication block)"
	default:
		return ""
	}
}

// loopback reports whether only this machine can reach the address. Host names other than localhost count as reachable,
// because they can resolve to any address.
func loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// unspecified reports whether an address means all addresses of the machine.
func unspecified(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// openWarnings returns a warning for each listener that `insecure` leaves unprotected.
func (s *Settings) openWarnings() []string {
	var warnings []string
	warn := func(daemon string, insecure bool, t *TLS, a []*Authentication, listeners ...listener) {
		for _, l := range listeners {
			if missing := l.missing(t, a); insecure && missing != "" {
				warnings = append(warnings, fmt.Sprintf("insecure = true: the %s's %s %s can be reached %s without %s",
					daemon, l.attribute, l.address, l.reach(), missing))
			}
		}
	}
	if m := s.Master; m != nil {
		warn("master", m.Insecure, m.TLS, m.Authentication, m.listeners()...)
	}
	if a := s.Agent; a != nil {
		warn("agent", a.Insecure, a.TLS, a.Authentication, listener{attribute: "listen", address: a.Listen})
		if a.Insecure && a.TLS == nil && len(a.Masters) > 0 {
			warnings = append(warnings, "insecure = true: without a tls block, the agent trusts anyone who answers at its masters' addresses and runs their tasks")
		}
	}
	return warnings
}
