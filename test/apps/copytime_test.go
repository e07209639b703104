//go:build linux

package apps

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

var (
	copyFiles = flag.Int("files", 10, "how many files BenchmarkCopies copies")
	copyKiB   = flag.Int("kib", 100, "the size of each of those files")
)

// BenchmarkCopies reports how long a member waits for each command that copies a volume. Each round has a new cluster.
func BenchmarkCopies(b *testing.B) {
	script := fmt.Sprintf("cluster 2; teams shop\nfiles=%d kib=%d\n%s%s%s", *copyFiles, *copyKiB, volumesPrelude,
		lan.Source(b, "testdata/backups/prelude.sh"), lan.Source(b, "testdata/backups/times.sh"))
	reportTimes(b, func() string { return lan.RunMachines(b, withRestic(b), script, "took import") })
}

// reportTimes runs a benchmark whose rounds print lines such as "took backup 1200", with milliseconds.
func reportTimes(b *testing.B, round func() string) {
	b.Helper()
	totals := map[string]float64{}
	for b.Loop() {
		for line := range strings.Lines(round()) {
			var operation string
			var milliseconds float64
			if _, err := fmt.Sscanf(line, "took %s %f", &operation, &milliseconds); err == nil {
				totals[operation] += milliseconds / 1000
			}
		}
	}
	for operation, total := range totals {
		b.ReportMetric(total/float64(b.N), "s/"+operation)
	}
}
