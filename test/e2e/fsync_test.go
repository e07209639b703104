//go:build linux

package e2e

import (
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// With fsync = true, the root overlay must not have the "volatile" option, which makes Linux ignore fsync.
func TestFsyncInAnImage(t *testing.T) {
	t.Parallel()
	image := push(t, serveRegistry(t, nil)+"/fsync", busybox(t, v1.Config{Env: []string{"PATH=/bin"}}))
	c := cluster.Start(t, cluster.Site{Agent: "images { fsync = true }"})
	root := cluster.Subscribe(t, c).Output(c.Agents[0], "root", "grep ' / ' /proc/mounts", inImage(image))
	if !strings.Contains(root, " / overlay ") || strings.Contains(root, "volatile") {
		t.Errorf("the root is %s", root)
	}
}
