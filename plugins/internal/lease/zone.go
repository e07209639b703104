package lease

import "github.com/mezzo-cluster/mezzo/internal/container/clusternet"

// GroupOf returns the group of a principal's container that has the given network labels.
func GroupOf(principal string, labels clusternet.Labels) Group {
	g := Group{Principal: principal, Zone: labels.Private.Zone()}
	switch {
	case len(labels.FrontDoor) > 0:
		g.Kind = FrontDoor
	case labels.Private.Confined():
		g.Kind = Confined
	}
	return g
}

// Private returns the private networks of the group's containers, with hashes for names.
func (g Group) Private() (clusternet.Private, error) { return clusternet.ParsePrivate(g.Zone) }
