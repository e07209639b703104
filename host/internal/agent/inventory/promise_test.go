//go:build linux

package inventory

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// What earlier releases have stored is read whole.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	gpus, err := resource.Parse("gpus:2", "*")
	recorded.Must(t, err)
	recorded.Value(t, "isolator-facts", savedFacts{contribution: contribution{Contributes: gpus, Unhealthy: gpus}, Launches: true}, nil)
}
