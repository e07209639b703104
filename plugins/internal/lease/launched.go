package lease

import "slices"

// LaunchedName returns the name of the document with an agent's Launched.
func LaunchedName(agentID string) string { return "launched/" + agentID }

// Launched has the principals whose tasks a master has launched on an agent and on the network, unless those tasks have ended. The leading
// master itself writes it, together with each Request.
type Launched struct {
	Containers []string `json:"containers"`
	FrontDoors []string `json:"front_doors"`
}

// Has reports whether the agent has a task of a group.
func (l Launched) Has(g Group) bool {
	if g.Kind == FrontDoor {
		return slices.Contains(l.FrontDoors, g.Principal)
	}
	return slices.Contains(l.Containers, g.Principal)
}
