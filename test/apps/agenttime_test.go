//go:build linux

package apps

import (
	"flag"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

var (
	sleepers = flag.Int("tasks", 2, "how many sleeping tasks BenchmarkMemory runs")
	launches = flag.Int("launches", 5, "how many short tasks BenchmarkMemory, BenchmarkLaunch and BenchmarkNomad run")
	imageMiB = flag.Int("image-mib", 1, "the size of the large image in BenchmarkUpdate and BenchmarkColdStart")
)

// BenchmarkMemory reports the memory of the daemons, and what tasks add to it.
func BenchmarkMemory(b *testing.B) {
	script := fmt.Sprintf("cluster 1 --resources 'cpus:8;mem:16000'; teams shop; tasks=%d launches=%d\n%s",
		*sleepers, *launches, lan.Source(b, "testdata/agent/memory.sh"))
	reportTimes(b, func() string { return lan.RunMachines(b, b.TempDir(), script, "uses agent-after") })
}

// BenchmarkUpdate reports the downtime of a service with a volume during an update.
func BenchmarkUpdate(b *testing.B) {
	shared := b.TempDir()
	lan.SaveImageOf(b, shared, "large", *imageMiB<<20)
	script := "cluster 1; teams shop\n" + lan.Source(b, "testdata/timing.sh") + lan.Source(b, "testdata/agent/update.sh")
	reportTimes(b, func() string { return lan.RunMachines(b, shared, script, "took warm-update-downtime") })
}
