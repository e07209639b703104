//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/stream"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

var rounds = flag.Int("rounds", 1, "how many turns each system gets in BenchmarkNomad, BenchmarkDocker and BenchmarkColdStart")

// BenchmarkLaunch reports how many short tasks an agent runs in a second, and the CPU time for each.
func BenchmarkLaunch(b *testing.B) { reportLaunches(b, "launch.sh", "", "took image-task-cpu") }

// BenchmarkNomad reports how long a batch job of short tasks takes, beside Nomad.
func BenchmarkNomad(b *testing.B) { reportLaunches(b, "nomad.sh", "", "took nomad") }

// BenchmarkDocker reports how long a container with a network takes to start, beside Docker.
func BenchmarkDocker(b *testing.B) { reportLaunches(b, "container.sh", "", "took docker-exit") }

// BenchmarkColdStart reports how long the first start of a large image takes, beside Docker.
func BenchmarkColdStart(b *testing.B) {
	registry, dir := cluster.StartRegistry(b), b.TempDir()
	push := func(as string, image v1.Image) {
		tag, err := name.NewTag(registry.Address + "/" + as)
		check(b, err)
		check(b, remote.Write(tag, image))
	}
	lan.SaveImage(b, dir)
	box, err := tarball.ImageFromPath(filepath.Join(dir, "box:latest.tar"), nil)
	check(b, err)
	push("box", box)
	for round := range *rounds {
		as := fmt.Sprint("large-", round+1)
		large, err := mutate.AppendLayers(box, largeLayers(b, as)...)
		check(b, err)
		push(as, large)
	}
	registry.Stop()
	reportLaunches(b, "cold.sh", fmt.Sprintf("images=%q", registry.Dir), "took docker")
}

// reportLaunches runs a script from testdata/launches, with the flags and further variables.
func reportLaunches(b *testing.B, file, variables, want string) {
	b.Helper()
	cache := depsFolder(b, "benchmarks", "docker.io", "nomad")
	script := fmt.Sprintf("launches=%d rounds=%d %s\n", *launches, *rounds, variables) + realDisks + dockerPrelude(b, cache) +
		lan.Source(b, "testdata/timing.sh", "testdata/launches/prelude.sh", "testdata/launches/"+file)
	reportTimes(b, func() string { return lan.RunMachines(b, b.TempDir(), script, want) })
}

// largeLayers returns five layers with the files below a folder. The files are pieces of a program, so they compress as programs do.
// As in an image with Python's libraries, most are small: every thousandth is large, and those have three quarters of all bytes.
func largeLayers(b *testing.B, folder string) (layers []v1.Layer) {
	b.Helper()
	const count, every = 5, 1000
	program, err := os.ReadFile("/bin/busybox")
	check(b, err)
	files, total := *copyFiles, *imageMiB<<20
	small, extra := total/4/files, total*3/4/((files+every-1)/every)
	pieces := bytes.Repeat(program, (small+extra)/len(program)+2)
	for layer := range count {
		tree := fstest.MapFS{}
		for i := layer * files / count; i < (layer+1)*files/count; i++ {
			size := small
			if i%every == 0 {
				size += extra
			}
			data := pieces[i*4096%(len(program)/2):][:size]
			tree[fmt.Sprintf("%s/%d/%d/%d", folder, layer, i/20, i)] = &fstest.MapFile{Data: data, Mode: 0o755}
		}
		r, w := io.Pipe()
		go func() {
			archive := tar.NewWriter(w)
			w.CloseWithError(cmp.Or(archive.AddFS(tree), archive.Close()))
		}()
		layers = append(layers, stream.NewLayer(r))
	}
	return layers
}
