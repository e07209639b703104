//go:build linux

package cli

import (
	"reflect"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func TestPromisedPodFile(t *testing.T) {
	t.Parallel()
	names := recorded.Names{}
	names.AddTags("pod", reflect.TypeFor[podFile](), "hcl")
	recorded.Grows(t, "pod-file", names)
}
