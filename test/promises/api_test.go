//go:build linux

package promises

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// The rules are in buf.yaml.
func TestProtobuf(t *testing.T) {
	t.Parallel()
	recorded.Run(t, cluster.Suite.Root, "scripts/tool", "buf", "breaking", "--against", recorded.Checkout(t, "buf.yaml", "*.proto"))
}

func TestGoAPI(t *testing.T) {
	t.Parallel()
	// The SDK is loaded as a dependency of the main module, because that is how the build has compiled it.
	const module = "github.com/mezzo-cluster/mezzo"
	recorded.Run(t, cluster.Suite.Root, "go", "-C", "tools", "run", "./apidiff", recorded.Checkout(t), cluster.Suite.Root, module+"/sdk/...", module+"/host/client")
}
