//go:build v5

package raftstore

import (
	"github.com/mezzo-cluster/mezzo/host/registry"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func init() {
	added = append(added, func(part string) []registry.Op {
		create := func(name string, audience document.Audience) document.Change {
			return document.Change{Key: document.Key{Owner: "owner", Name: part + name}, Audience: audience, Data: []byte(name)}
		}
		first := map[string]uint64{"snapshot-": 1, "log-": 3}[part] // the version that the first write makes
		replaced, deleted := create("replaced", document.Masters), create("deleted", document.Cluster)
		return []registry.Op{
			registry.WriteDocuments{ID: part + "first", Limit: 1 << 20, Changes: []document.Change{
				create("cluster", document.Cluster), create("private/key", document.Private), replaced, deleted,
			}},
			registry.WriteDocuments{ID: part + "second", Limit: 1 << 20, Changes: []document.Change{
				{Key: replaced.Key, Replaces: first, Audience: document.Masters, Data: []byte("new")},
				{Key: deleted.Key, Replaces: first, Delete: true},
			}},
		}
	})
}
