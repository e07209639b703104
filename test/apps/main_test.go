//go:build linux

// Package apps tests real applications on clusters of several machines: Compose projects, databases with their volumes, and the ways
// in which clients reach them.
package apps

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func TestMain(m *testing.M) {
	leak.OwnNetwork()
	cluster.Main(m)
}
