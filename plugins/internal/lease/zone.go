package lease

import (
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
)

// GroupOf returns the group of a principal's container that has the given network labels.
func GroupOf(principal string, labels netlabel.Labels) Group {
	g := Group{Principal: principal, Zone: labels.Private.Zone()}
	switch {
	case len(labels.FrontDoor) > 0:
		g.Kind = FrontDoor
	case labels.Private.Confined():
		g.Kind = Confined
	}
	return g
}

// Private returns the private networks of the group's containers, with hashes for names. It returns false for front
// doors, and if the zone is invalid or doesn't match the kind.
func (g Group) Private() (clusternet.Private, bool) {
	private, err := clusternet.ParsePrivate(g.Zone)
	return private, err == nil && g.Kind == GroupOf(g.Principal, netlabel.Labels{Private: private}).Kind
}
