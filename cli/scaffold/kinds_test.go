package scaffold

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Vendors can start from a skeleton whatever kind of plugin they write.
func TestEveryKindHasASkeleton(t *testing.T) {
	t.Parallel()
	if got, want := Kinds(), slices.Sorted(slices.Values(kind.Names())); !slices.Equal(got, want) {
		t.Errorf("Kinds() = %v, want %v", got, want)
	}
}
