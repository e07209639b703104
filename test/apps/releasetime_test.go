//go:build linux

package apps

import (
	"flag"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

var releaseServices = flag.Int("services", 3, "how many services BenchmarkReleases deploys")

// BenchmarkReleases reports how long a member waits for each command that deploys a project. Each round has a new cluster.
func BenchmarkReleases(b *testing.B) {
	script := fmt.Sprintf("cluster 2; teams shop\nservices=%d\n%s", *releaseServices, lan.Source(b, "testdata/releases/times.sh"))
	reportTimes(b, func() string { return lan.RunMachines(b, b.TempDir(), script, "took rollback") })
}
