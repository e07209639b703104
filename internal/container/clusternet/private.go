package clusternet

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

const (
	// PrivateLabel puts the container on private networks of its team, as in "back/internal,front;sealed". Set it with Private.AddTo.
	PrivateLabel = "mezzo.private"
	// PrivateAttribute marks the agents that enforce PrivateLabel. Its value is "true". Other agents fail a task that has the label.
	PrivateAttribute = "mezzo.network.private"
	// MaxPrivateNetworks is how many private networks one container can have.
	MaxPrivateNetworks = 64

	internalSuffix, sealedSuffix = "/internal", ";sealed"
	// privateGuard is the last entry of RoutedLabel in a task with private networks. A plugin that doesn't know PrivateLabel
	// would ignore that label, and run the task unprotected. But it can't parse this entry, so it refuses the task.
	privateGuard = "private-networks"
)

// PrivateNetwork is a network inside a team. It only decides who reaches whom: a container still has one address.
type PrivateNetwork struct {
	// Name is unique in the team. It can be any text but the empty one.
	Name string
	// Internal networks give their containers no way out.
	Internal bool
}

// Private says which containers of its team a container is connected to. The zero value is a container without private networks.
type Private struct {
	Networks []PrivateNetwork
	// Sealed keeps the container apart from the team's containers that have no private networks. It needs at least one network.
	Sealed bool
}

// IsZero reports whether the container has no private networks.
func (p Private) IsZero() bool { return len(p.Networks) == 0 && !p.Sealed }

// Internal reports whether all of the container's networks are internal. It can then connect only to the containers on them.
func (p Private) Internal() bool {
	return len(p.Networks) > 0 && !slices.ContainsFunc(p.Networks, func(n PrivateNetwork) bool { return !n.Internal })
}

// Confined reports whether the container is connected to no container of its team except those on its own networks.
func (p Private) Confined() bool { return p.Sealed || p.Internal() }

// Reaches reports whether a container may open a flow to any port of another container of its team. The relation is symmetric.
// Exposed and routed ports are open to more containers than that.
func (p Private) Reaches(other Private) bool {
	if p.IsZero() || other.IsZero() {
		return !p.Confined() && !other.Confined()
	}
	return slices.ContainsFunc(p.Networks, func(own PrivateNetwork) bool {
		return slices.ContainsFunc(other.Networks, func(n PrivateNetwork) bool { return n.Name == own.Name })
	})
}

// ReachesForwarded reports whether a container may use a port that a machine forwards to another container of its team.
// Such a port is open to clients outside the cluster, so only confined containers are held to their networks.
func (p Private) ReachesForwarded(other Private) bool {
	return !p.Internal() && (p.Reaches(other) || !p.Confined() && !other.Confined())
}

// String returns the value of PrivateLabel. The order of the networks makes no difference.
func (p Private) String() string {
	var items []string
	for _, n := range p.Networks {
		item := url.PathEscape(n.Name)
		if n.Internal {
			item += internalSuffix
		}
		items = append(items, item)
	}
	slices.Sort(items)
	value := strings.Join(slices.Compact(items), ",")
	if p.Sealed {
		value += sealedSuffix
	}
	return value
}

// Zone is like String, but has a short hash for each name. Containers of a team that have the same zone reach the same containers.
// Zones are part of the leases, which every agent stores.
func (p Private) Zone() string {
	hashed := Private{Sealed: p.Sealed}
	for _, n := range p.Networks {
		sum := sha256.Sum256([]byte(n.Name))
		hashed.Networks = append(hashed.Networks, PrivateNetwork{Name: hex.EncodeToString(sum[:6]), Internal: n.Internal})
	}
	return hashed.String()
}

// ZoneKey returns the name under which the leading master vouches for a zone, or "" for no zone. It's a hash, so that it's short,
// and no zone that an agent makes up can have the name of something else.
func ZoneKey(zone string) string {
	if zone == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(zone))
	return hex.EncodeToString(sum[:16])
}

// AddTo adds the private networks, if any, to a task's network labels. It extends RoutedLabel, so set that label first.
func (p Private) AddTo(labels map[string]string) {
	if p.IsZero() {
		return
	}
	labels[PrivateLabel] = p.String()
	labels[RoutedLabel] = strings.TrimPrefix(WithoutGuard(labels[RoutedLabel])+","+privateGuard, ",")
}

// WithoutGuard returns the value of RoutedLabel without the entry that AddTo appends.
func WithoutGuard(routed string) string {
	if routed == privateGuard {
		return ""
	}
	return strings.TrimSuffix(routed, ","+privateGuard)
}

// ParsePrivate reads the value of PrivateLabel. Names are escaped with url.PathEscape.
func ParsePrivate(value string) (Private, error) {
	list, sealed := strings.CutSuffix(strings.TrimSpace(value), sealedSuffix)
	networks, err := ParseList(list, parsePrivateNetwork)
	switch {
	case err != nil:
		return Private{}, err
	case len(networks) > MaxPrivateNetworks:
		return Private{}, fmt.Errorf("%d networks are too many; the limit is %d", len(networks), MaxPrivateNetworks)
	case sealed && len(networks) == 0:
		return Private{}, errors.New("a sealed container needs a network")
	}
	return Private{Networks: networks, Sealed: sealed}, nil
}

func parsePrivateNetwork(item string) (PrivateNetwork, error) {
	escaped, internal := strings.CutSuffix(item, internalSuffix)
	name, err := url.PathUnescape(escaped)
	if err != nil || name == "" || strings.ContainsAny(escaped, "/;") {
		return PrivateNetwork{}, fmt.Errorf("%q doesn't name a network: write back, or back/internal", item)
	}
	return PrivateNetwork{Name: name, Internal: internal}, nil
}
