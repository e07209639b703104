//go:build linux

package apps

import (
	"flag"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

var logMegabytes = flag.Int("log-megabytes", 2, "how much output BenchmarkLogSearch searches on each of three machines")

func TestFirstReleasesErrorIsFound(t *testing.T) { //nolint:paralleltest // it starts many daemons
	lan.RunMachines(t, t.TempDir(), "cluster 2; teams shop other; releases=30\n"+lan.Source(t, "testdata/logs/search.sh"), "searched")
}

// BenchmarkLogSearch reports how long a member waits for a search, how long grep takes for the same files, and how long `mezzo ps` takes.
func BenchmarkLogSearch(b *testing.B) {
	script := fmt.Sprintf("cluster 3; teams shop; megabytes=%d\n%s", *logMegabytes, lan.Source(b, "testdata/logs/times.sh"))
	reportTimes(b, func() string { return lan.RunMachines(b, b.TempDir(), script, "took since") })
}
