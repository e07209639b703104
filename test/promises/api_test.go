//go:build linux

package promises

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The protobuf files have no breaking changes since any release. buf.yaml defines what counts as breaking.
func TestProtobuf(t *testing.T) {
	t.Parallel()
	for _, release := range recorded.Releases() {
		t.Run(release, func(t *testing.T) {
			old := recorded.Checkout(t, release, "buf.yaml", "*.proto")
			recorded.Run(t, cluster.Suite.Root, "scripts/tool", "buf", "breaking", "--against", old)
		})
	}
}

// The compatibility promise for Go APIs covers only the SDK and host/client.
func TestGoAPI(t *testing.T) {
	t.Parallel()
	// The SDK is loaded as a dependency of the main module, because that is how the build has compiled it.
	const module = "github.com/mezzo-cluster/mezzo"
	for _, release := range recorded.Releases() {
		t.Run(release, func(t *testing.T) {
			root, old := cluster.Suite.Root, recorded.Checkout(t, release)
			recorded.Run(t, root, "go", "-C", "tools", "run", "./apidiff", old, root, module+"/sdk/...", module+"/host/client")
		})
	}
}
