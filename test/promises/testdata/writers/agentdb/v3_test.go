//go:build v3

package durable

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/agent"
	"github.com/mezzo-cluster/mezzo/host/persistent"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func init() {
	added = append(added, func(t *testing.T, s *Store, want map[string]any) {
		commitNow(t, s, agent.SaveOperations{Volumes: recorded.Filled([]persistent.Change{})})
		if g, ok := any(s).(interface{ SaveGuarded(bool) error }); ok { // added without a new version
			recorded.Must(t, g.SaveGuarded(true))
			want["guarded"] = true
		}
	})
}
