//go:build v3

package raftstore

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/registry"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func lead(t *testing.T, o Options) (*Store, func(registry.Op, func(error))) {
	s, err := Open(o)
	recorded.Must(t, err)
	epoch := <-s.Epochs()
	return s, func(op registry.Op, done func(error)) { s.Commit(epoch.Number, op, done) }
}

func init() {
	added = append(added, func(part string) []registry.Op {
		return []registry.Op{
			recorded.Filled(registry.PutSecret{}),
			recorded.Filled(registry.DeactivateAgent{ID: part + "admitted"}),
			recorded.Filled(registry.DeactivateAgent{ID: part + "updated"}),
			registry.ReactivateAgent{ID: part + "updated"},
			registry.ChangeSchedule{Put: recorded.Filled([]registry.Machine{{Hostname: part + "machine"}})},
		}
	})
}
