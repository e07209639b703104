package launcher

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// dialTimeout limits Dial, because a server with a full backlog never answers.
const dialTimeout = 10 * time.Second

// Dial connects to a container's port; see containerizer.Attacher.
func (l *Launcher) Dial(ctx context.Context, id string, p containerizer.Port) (*net.TCPConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := l.attachable(ctx, id)
	if err != nil {
		return nil, err
	}
	r := c.recorded()
	for outer := c.parent; outer != nil && len(r.Networks) == 0; outer = outer.parent {
		r.Networks = outer.recorded().Networks
	}
	_, ownNetwork := windowsAddress(r.Networks)
	ownNetwork = ownNetwork || l.config.Namespaces && hasOwnNetwork(r.Pid)
	switch {
	case c.reached(ended):
		return nil, containerizer.ErrUnknownContainer
	case r.Pid == 0 && !ownNetwork:
		return nil, errors.New("the container doesn't run on the agent's machine")
	case !ownNetwork && len(r.Networks) > 0 && !hasPort(p.Resources, p.Number):
		return nil, errors.New("the container's network is gone, as when it has just ended")
	case !ownNetwork && !hasPort(p.Resources, p.Number): // refuse, or the caller could use the agent to get around the task's firewall rules
		return nil, containerizer.ErrMachinePort
	}
	ways := []containerizer.Probe{{Port: p.Number}, {Port: p.Number, IPv6: true}}
	if !ownNetwork || len(r.Networks) > 0 {
		ways = append(ways, containerizer.Probe{Port: p.Number, Host: p.Host, Local: true})
	}
	var first error
	for _, way := range ways {
		conn, err := l.connect(ctx, c, addressOf(ctx, way, r.Networks))
		if err == nil {
			return conn, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}
