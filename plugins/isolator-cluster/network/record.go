//go:build linux

package network

import (
	"net/netip"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// record describes how a container is connected. It's saved before the kernel is changed, so that a restarted plugin can clean up.
type record struct {
	Address netip.Addr  `json:"address"`
	Group   lease.Group `json:"group"`
	Created time.Time   `json:"created"`
	// Labels are the network's labels, as the task wrote them.
	Labels   map[string]string `json:"labels,omitempty"`
	Forwards []forward         `json:"forwards,omitempty"`
	// Downloading is set while the container is connected only for its downloads.
	Downloading bool `json:"downloading,omitempty"`

	parsed netlabel.Labels
}

type forward struct {
	MachinePort   uint16 `json:"machine_port"`
	ContainerPort uint16 `json:"container_port"`
	Protocol      string `json:"protocol"`
}

// recordFor builds the record for a container that asks for the cluster network. It leaves Address unset.
func recordFor(s isolator.Spec) (*record, error) {
	for _, n := range s.Networks {
		if n.Name != clusternet.Name {
			return nil, sdk.Errorf(sdk.InvalidArgument, "the task asks for the networks %q and %q, but a container on %[1]q can't have "+
				"another network: remove one of them", clusternet.Name, n.Name)
		}
	}
	asked := s.Networks[0]
	if len(asked.Addresses) > 0 {
		return nil, sdk.Errorf(sdk.InvalidArgument, "the task asks for the address %s, but network %q chooses its containers' addresses: "+
			"remove the address from the task", asked.Addresses[0], clusternet.Name)
	}
	parsed, err := netlabel.ParseLabels(asked.Labels)
	if err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "network %q: %w", clusternet.Name, err)
	}
	r := &record{Group: lease.GroupOf(s.Principal, parsed), Created: time.Now(), Labels: asked.Labels, Downloading: s.Early, parsed: parsed}
	for _, p := range asked.Ports {
		r.Forwards = append(r.Forwards, forward{uint16(p.HostPort), uint16(p.ContainerPort), p.Protocol}) //nolint:gosec // the agent has checked them
	}
	return r, nil
}

func (r *record) forFilter() filter.Container {
	c := filter.Container{
		Address: r.Address, Labels: r.parsed, Principal: r.Group.Principal, Created: r.Created, Downloading: r.Downloading,
	}
	for _, f := range r.Forwards {
		c.Forwards = append(c.Forwards, clusternet.Forward(f))
	}
	return c
}
