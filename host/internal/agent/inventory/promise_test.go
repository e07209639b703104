//go:build linux

package inventory

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

// Data that earlier releases stored can still be read without losing any field.
func TestPromisedFormats(t *testing.T) {
	t.Parallel()
	gpus, err := resource.Parse("gpus:2", "*")
	recorded.Must(t, err)
	recorded.Value(t, "isolator-facts", savedFacts{contribution: contribution{Contributes: gpus, Unhealthy: gpus}, Launches: true}, nil)
}
