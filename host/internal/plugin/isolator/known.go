package isolator

import (
	"maps"
	"slices"

	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
)

// maxKnown limits the size of all containers with their handles, in bytes. They must fit into one Recover call, or the plugin could never
// start again. Tenants can make handles large, because handles often contain paths.
const maxKnown = handshake.MaxMessage - 1<<20

// known is a set of containers that tracks how large they are in a Recover call. The zero value is empty.
type known struct {
	byID        map[string]ownedContainer
	size        int
	byPrincipal map[string]int
}

// ownedContainer is a container with its principal, which is empty if it isn't known.
type ownedContainer struct {
	contract.Container
	principal string
	ended     bool
}

func sizeOf(c contract.Container) int {
	const tags = 32
	// Count the ID twice, because a Recover request repeats the IDs of ended containers.
	return tags + 2*len(c.ID) + len(c.Parent) + len(c.Instance) + len(c.Handle.Plugin) + len(c.Handle.Version) + len(c.Handle.Data)
}

// fits reports whether there is room to add or replace a container. A principal can have three quarters of the room that others leave.
func (k *known) fits(c contract.Container, principal string) bool {
	more := sizeOf(c)
	if old, found := k.byID[c.ID]; found {
		more -= sizeOf(old.Container)
	}
	if principal == "" {
		return k.size+more <= maxKnown
	}
	own := k.byPrincipal[principal]
	return own+more <= (maxKnown-(k.size-own))/4*3
}

// put adds a container, or replaces it.
func (k *known) put(c contract.Container, principal string) {
	if k.byID == nil {
		k.byID, k.byPrincipal = map[string]ownedContainer{}, map[string]int{}
	}
	ended := k.byID[c.ID].ended
	k.remove(c.ID)
	k.byID[c.ID] = ownedContainer{c, principal, ended}
	k.size += sizeOf(c)
	k.byPrincipal[principal] += sizeOf(c)
}

func (k *known) remove(id string) {
	c, found := k.byID[id]
	if !found {
		return
	}
	delete(k.byID, id)
	k.size -= sizeOf(c.Container)
	if k.byPrincipal[c.principal] -= sizeOf(c.Container); k.byPrincipal[c.principal] == 0 {
		delete(k.byPrincipal, c.principal)
	}
}

// end notes that a container has ended. It ignores unknown containers.
func (k *known) end(id string) {
	if c, found := k.byID[id]; found {
		c.ended = true
		k.byID[id] = c
	}
}

// request returns the containers for a Recover call, sorted by ID.
func (k *known) request(instance string) contract.RecoverRequest {
	r := contract.RecoverRequest{Instance: instance, Containers: make([]contract.Container, 0, len(k.byID))}
	for _, id := range slices.Sorted(maps.Keys(k.byID)) {
		r.Containers = append(r.Containers, k.byID[id].Container)
		if k.byID[id].ended {
			r.Ended = append(r.Ended, id)
		}
	}
	return r
}
