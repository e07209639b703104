//go:build v2

package raftstore

import (
	"github.com/mezzo-cluster/mezzo/host/registry"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	added = append(added, func(part string) []registry.Op {
		return []registry.Op{
			recorded.Filled(registry.PutFramework{ID: part + "framework"}),
			recorded.Filled(registry.PutFramework{ID: part + "removed"}),
			registry.RemoveFramework{ID: part + "removed"},
		}
	})
}
