//go:build linux

package apps

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

var (
	copyFiles = flag.Int("files", 10, "how many files BenchmarkCopies copies, and the image of BenchmarkColdStart has")
	copyKiB   = flag.Int("kib", 100, "the size of each file that BenchmarkCopies copies")
	copySeed  = flag.Int("data-seed", 1, "the seed of those files' contents")
)

// realDisks puts the files of m1, m2 and Docker's machine on a disk, instead of in memory.
const realDisks = "for n in disk1 disk2 disk9; do mkdir $n shared/$n; mount --bind shared/$n $n; done\n"

// BenchmarkCopies reports how long a member waits for each command that copies a volume. Each round has a new cluster.
func BenchmarkCopies(b *testing.B) {
	script := fmt.Sprintf("%scluster 2; teams shop\nfiles=%d kib=%d seed=%d\n%s%s%s%s", realDisks, *copyFiles, *copyKiB, *copySeed,
		volumesPrelude, lan.Source(b, "testdata/timing.sh"), lan.Source(b, "testdata/backups/prelude.sh"),
		lan.Source(b, "testdata/backups/times.sh"))
	reportTimes(b, func() string { return lan.RunMachines(b, withRestic(b), script, "took restore") })
}

// reportTimes runs a benchmark whose rounds print lines such as "took backup 1200", with milliseconds, "uses agent 50000", with KiB,
// or "handles tasks 46", with a rate. It reports the median for each name.
func reportTimes(b *testing.B, round func() string) {
	b.Helper()
	samples := map[string][]float64{}
	add := func(unit string, amount float64) { samples[unit] = append(samples[unit], amount) }
	for b.Loop() {
		for line := range strings.Lines(round()) {
			var name string
			var amount float64
			if _, err := fmt.Sscanf(line, "took %s %f", &name, &amount); err == nil {
				add("s/"+name, amount/1000)
			} else if _, err := fmt.Sscanf(line, "uses %s %f", &name, &amount); err == nil {
				add("MiB/"+name, amount/1024)
			} else if _, err := fmt.Sscanf(line, "handles %s %f", &name, &amount); err == nil {
				add(name+"/s", amount)
			}
		}
	}
	for unit, all := range samples {
		slices.Sort(all)
		b.ReportMetric((all[(len(all)-1)/2]+all[len(all)/2])/2, unit)
	}
}
