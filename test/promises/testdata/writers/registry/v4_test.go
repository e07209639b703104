//go:build v4

package raftstore

import (
	"github.com/mezzo-cluster/mezzo/host/registry"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	added = append(added, func(part string) []registry.Op {
		page := func(name string) []registry.Machine {
			return recorded.Filled([]registry.Machine{{Hostname: part + name}})
		}
		return []registry.Op{
			registry.PutRoles{
				Quotas:  map[string]registry.Quota{part + "role": recorded.Filled(registry.Quota{})},
				Weights: map[string]float64{part + "role": 2.5},
			},
			registry.ChangeSchedule{Put: page("first-page"), More: true},
			registry.ChangeSchedule{Put: page("last-page"), Continued: true},
			registry.ChangeSchedule{Put: page("unfinished"), More: true},
		}
	})
}
