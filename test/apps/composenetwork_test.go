//go:build linux

package apps

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A running project gets networks, among them an internal one for its database. Names, routes and backups go on working.
func TestComposeNetworksHold(t *testing.T) { //nolint:paralleltest // it starts many daemons
	shared := withRestic(t)
	lan.ShareHAProxy(t, shared)
	check(t, os.CopyFS(filepath.Join(shared, "project"), os.DirFS("testdata/private")))
	lan.RunMachines(t, shared, "cluster 2; teams shop"+volumesPrelude+lan.Source(t, "testdata/private/check.sh"))
}
