//go:build linux

package e2e

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// An image with more layers than fit into the options of mount(2) works in every kind of container, also as a volume. No container gets a
// copy of it, which no disk quota would count.
func TestManyLayers(t *testing.T) {
	t.Parallel()
	layers, err := mutate.AppendLayers(manyLayers(t, 99), layerOf(t, []file{{name: "0", content: "top\n", mode: 0o644}, {name: ".wh.1"}}))
	if err != nil {
		t.Fatal(err)
	}
	image := push(t, serveRegistry(t, nil)+"/layered", layers)
	c := cluster.Start(t, cluster.Site{Isolators: withRuntimes(t, nil)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	const script = `cd $MESOS_SANDBOX; for at in "" data /dev/data; do /bin/cat $at/0 $at/96; [ -e $at/1 ] || echo deleted; done; exec /bin/sleep 1000`
	for id, kind := range map[string]cluster.Change{"ordinary": byRuntime(""), "runc": byRuntime("runc"), "crun": byRuntime("crun"), "users": userNamespace("true")} {
		f.Run(cluster.Shell(id, script, kind, cluster.User("nobody"), inImage(image),
			withImageAt("data", image, mesos.Volume_RW), withImageAt("/dev/data", image, mesos.Volume_RO)))
		cluster.Eventually(t, id+" has read its files", func() error {
			if out := f.SandboxFile(a, id, "stdout"); out != strings.Repeat("top\ndeleted\n", 3) {
				return errNotYet(out)
			}
			return nil
		})
	}
	copies := 0
	err = filepath.WalkDir(filepath.Join(a.WorkDir(), "images"), func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Base(path) == "96" {
			copies++
		}
		return nil // the store may be removing what the pull has left
	})
	if err != nil || copies != 1 {
		t.Errorf("a file of the image is on the disk %d times (%v)", copies, err)
	}
}
