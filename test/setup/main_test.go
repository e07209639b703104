//go:build linux

// Package setup tests the life of clusters from `mezzo local` and `mezzo cluster`: they are set up, lose machines, and are restored.
package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func TestMain(m *testing.M) {
	leak.OwnNetwork()
	cluster.Main(m)
}
