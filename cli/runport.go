package cli

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/client"
)

func (f *runFlags) parsePorts() (all []client.Port, _ error) {
	for _, text := range f.ports {
		p, err := parsePort(text, len(f.networks) > 0)
		if err != nil {
			return nil, err
		}
		if p.Agent != 0 && slices.ContainsFunc(all, func(q client.Port) bool { return q.Agent == p.Agent && q.Protocol == p.Protocol }) {
			return nil, fmt.Errorf("--port has the agent's port %d twice", p.Agent)
		}
		all = append(all, p)
	}
	return all, nil
}

func parsePort(text string, ownNetwork bool) (client.Port, error) {
	numbers, protocol, hasProtocol := strings.Cut(text, "/")
	outer, inner, both := strings.Cut(numbers, ":")
	if !both {
		outer, inner = "0", outer
	}
	agent, agentErr := strconv.ParseUint(outer, 10, 16)
	own, ownErr := strconv.ParseUint(inner, 10, 16)
	p := client.Port{Agent: uint16(agent), Container: uint16(own), Protocol: cmp.Or(protocol, "tcp")}
	switch {
	case agentErr != nil || ownErr != nil || hasProtocol && protocol != "tcp" && protocol != "udp":
		return p, fmt.Errorf("--port must be [AGENTPORT:]PORT[/udp], with numbers up to 65535, not %q", text)
	case ownNetwork:
	case both && agent != own:
		return p, fmt.Errorf("--port %s needs a network to forward to, such as --network bridge", text)
	default:
		p.Agent = p.Container
	}
	return p, nil
}

func (r *taskRun) announcePorts(host string) {
	for _, p := range r.ports {
		r.say("port %d/%s is at %s", p.Container, p.Protocol, net.JoinHostPort(host, strconv.Itoa(int(p.Agent))))
	}
}
