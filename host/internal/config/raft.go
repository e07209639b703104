package config

import (
	"cmp"
	"errors"
	"net"

	"github.com/hashicorp/hcl/v2"
)

// RaftAddress returns the host:port at which other masters reach this one, or "" without raft_listen.
func (m *Master) RaftAddress() string { return cmp.Or(m.RaftAdvertise, m.reachable(m.RaftListen)) }

// checkRaft rejects settings with which other masters can't connect.
func (m *Master) checkRaft(content *hcl.BodyContent) hcl.Diagnostics {
	at := func(name string) hcl.Range { return content.Attributes[name].Expr.Range() }
	_, port, _ := net.SplitHostPort(m.RaftAddress())
	var d *hcl.Diagnostic
	switch {
	case m.RaftListen == "" && m.RaftAdvertise != "":
		d = mistake(at("raft_advertise"), "No listener for masters", "raft_advertise needs raft_listen.")
	case m.RaftListen == "" && m.RaftKeyFile != "":
		d = mistake(at("raft_key_file"), "No listener for masters", "raft_key_file needs raft_listen. Without it, this master would be a cluster of its own.")
	case m.RaftListen == "":
		return nil
	case m.RaftKeyFile == "":
		d = mistake(at("raft_listen"), "No key for masters", "raft_listen needs raft_key_file. Create the file with `openssl rand -hex 32`, and copy it to each master.")
	case port == "0" || unspecified(m.RaftAddress()):
		d = mistake(at("raft_listen"), "Invalid advertised address", "No master can connect to %s. Set raft_advertise to the host:port that they should use.", m.RaftAddress())
	case m.RaftListen == m.Listen || m.RaftListen == m.AgentListen:
		d = mistake(at("raft_listen"), "Address used twice", "Another listener uses %s. Give raft_listen its own port, such as 5053.", m.RaftListen)
	default:
		return nil
	}
	return hcl.Diagnostics{d}
}

func (m *Master) checkRemovalLimit() error {
	if m.RecoveryAgentRemovalLimit > 100 {
		return errors.New("it is a percentage, so it can be at most 100")
	}
	return nil
}
