//go:build linux

package apps

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// TestBuildsAsUnderCompose checks which image each service gets, and that a build's secret reaches only the build.
func TestBuildsAsUnderCompose(t *testing.T) {
	t.Log(lan.RunMachines(t, t.TempDir(), fmt.Sprintf("cache=%q", buildersFolder(t))+builderPrelude+lan.Source(t, "testdata/builds.sh"),
		`^names: 9, 9 one, one$`, `^unchanged: 1 1 1 1$`, `^secrets shown: shown:0 log-mezzo:0; local names: 1$`,
		`^pulled: nothing$`, `^kept: one in version 2, and one for a new service$`, `^another name: nothing$`,
		`^after --pull: nothing$`, `^absent: one one in version 1$`, `^check: \["CMD-SHELL","true"\]$`))
}
