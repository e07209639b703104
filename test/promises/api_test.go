//go:build linux

package promises

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The protobuf files have no breaking changes since the latest release. buf.yaml defines what counts as breaking.
func TestProtobuf(t *testing.T) {
	t.Parallel()
	old := recorded.Checkout(t, recorded.Release, "buf.yaml", "*.proto")
	recorded.Run(t, cluster.Suite.Root, "scripts/tool", "buf", "breaking", "--against", old)
}

// The compatibility promise for Go APIs covers only the SDK and host/client.
func TestGoAPI(t *testing.T) {
	t.Parallel()
	// The SDK is loaded as a dependency of the main module, because that is how the build has compiled it.
	const module = "github.com/mezzo-cluster/mezzo"
	root, old := cluster.Suite.Root, recorded.Checkout(t, recorded.Release)
	recorded.Run(t, root, "go", "-C", "tools", "run", "./apidiff", old, root, module+"/sdk/...", module+"/host/client")
}
