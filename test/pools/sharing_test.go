//go:build linux

package pools

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var records = flag.String("records", "", "makes TestFourSystems run all jobs, and keep its records in this folder")

// Slurm, Ray, Spark and MPI share a cluster, and run the same jobs in two modes. In "static" mode, each system has a fixed quarter of
// the cluster. In "lent" mode, a system can also borrow the guaranteed resources that the others aren't using.
// This is a benchmark; see docs/benchmarks.md. Without -records, each system gets only two short jobs.
func TestFourSystems(t *testing.T) {
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	source := filepath.Join(cluster.Suite.Root, "test/pools/testdata/sharing")
	folder, size := *records, "full"
	if folder == "" {
		folder, size = t.TempDir(), "tiny"
	} else if !filepath.IsAbs(folder) {
		folder = filepath.Join(cluster.Suite.Root, folder)
	}
	const resources = "--resources cpus:8.8" // enough for two workers, plus the head tasks of both Slurm and Ray
	t.Setenv("JOIN_FLAGS", resources)
	for _, mode := range []string{"static", "lent"} {
		t.Run(mode, func(t *testing.T) {
			variables := fmt.Sprintf("mode=%s size=%s source=%q records=%q spark=%q libmesos=%q\n",
				mode, size, source, filepath.Join(folder, mode), filepath.Join(cache, "mezzo-test/spark-3.5.10/pyspark"),
				filepath.Join(cluster.Suite.Bin, "libmesos.so"))
			runPool(t, t.TempDir(), resources, variables+`. "$source/run.sh"`)
		})
	}
	python := filepath.Join(cache, "mezzo-test/pools/bin/python3")
	report := exec.CommandContext(t.Context(), python, "-B", filepath.Join(source, "report.py"), folder, size)
	out, err := report.CombinedOutput()
	if err != nil {
		t.Fatalf("report: %v\n%s", err, out)
	}
	t.Logf("the records and the plot are in %s:\n%s", folder, out)
}
