//go:build linux

// Package pools tests the Python client. It also tests Ray, Dask, Slurm and Spark on a cluster that several teams share.
package pools

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/leak"
)

func TestMain(m *testing.M) {
	leak.OwnNetwork()
	cluster.Main(m)
}
