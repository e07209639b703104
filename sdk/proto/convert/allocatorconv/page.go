package allocatorconv

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Tenants decide how long updates and allocations are, and a message that is too long ends the stream. So lists are
// split by their size in bytes, and so are the updates that can add up the resources of any number of tasks.

// pageSize is the size from which a message takes no more entries.
const pageSize = 1 << 20

// maxUpdate is the size from which an update is split. Offers are smaller, so their filters stay whole.
const maxUpdate = 2 * pageSize

// encodeEach yields each update as a field with the given number, in several parts if it's too long. The bytes are only
// valid until the next ones.
func encodeEach(number protowire.Number, updates []allocator.Update) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var b []byte
		var each func([]allocator.Update) bool
		each = func(updates []allocator.Update) bool {
			for _, u := range updates {
				if parts := split(u); len(parts) > 1 {
					if !each(parts) {
						return false
					}
				} else if b = appendUpdate(b[:0], number, u); !yield(b) {
					return false
				}
			}
			return true
		}
		each(updates)
	}
}

// split breaks a long update into smaller ones with the same effect, or returns nil. It only estimates the length, because
// tasks can have 100,000 copies of shared volumes, and nobody gets offers while those are encoded.
func split(u allocator.Update) (parts []allocator.Update) {
	switch u := u.(type) {
	case allocator.AgentAdded:
		size := 0
		for _, use := range u.Uses {
			size += len(use.Framework) + use.Resources.Size()
		}
		if size <= maxUpdate {
			return nil
		}
		parts = append(parts, allocator.AgentAdded{Agent: u.Agent})
		for _, use := range u.Uses {
			parts = append(parts, allocator.Allocated{Framework: use.Framework, Agent: u.Agent.ID, Resources: use.Resources})
		}
	case allocator.Allocated:
		for _, u.Resources = range pages(u.Resources) {
			parts = append(parts, u)
		}
	case allocator.Recovered:
		for _, u.Resources = range pages(u.Resources) {
			parts = append(parts, u)
		}
	}
	return parts
}

// pages divides resources that are too long for one update. It returns nil if they aren't, or if it can't.
func pages(r resource.Resources) (all []resource.Resources) {
	if r.Size() <= maxUpdate {
		return nil
	}
	if r.Len() == 1 {
		return halves(r)
	}
	var page []resource.Resource
	size, left := 0, r.Len()
	for x := range r.All() {
		page, size, left = append(page, x), size+x.Size(), left-1
		if size >= pageSize || left <= 1 { // the last one gets its own page, so there are at least two
			part, err := resource.New(page...)
			if err != nil {
				return nil
			}
			all, page, size = append(all, part), page[:0], 0
		}
	}
	return all
}

// halves divides the ranges or the set of a single resource in two, or returns nil if it can't.
func halves(r resource.Resources) []resource.Resources {
	x := slices.Collect(r.All())[0]
	x.Ranges, x.Set, x.Scalar = x.Ranges[:len(x.Ranges)/2], x.Set[:len(x.Set)/2], 0
	first, err := resource.New(x)
	if err != nil || first.IsEmpty() {
		return nil
	}
	return []resource.Resources{first, r.Minus(first)}
}
