//go:build v2

package durable

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/agent/record"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	added = append(added, func(t *testing.T, s *Store, want map[string]any) {
		reserved, operation, isolators := recorded.Filled(record.Reserved{}), recorded.Filled(record.Operation{}), []byte("isolators")
		commitNow(t, s, agent.SaveOperations{Reserved: reserved.Encode(), Changes: []record.Op{{Key: "uuid", Value: operation.Encode()}}})
		recorded.Must(t, s.SaveIsolators(isolators))
		want["reserved"], want["operation"], want["isolators"] = reserved, operation, isolators
	})
}
