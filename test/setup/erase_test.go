//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A master that leaves erases its keys. It keeps them if it may have the last copy.
func TestLeavingMasterErasesItsKeys(t *testing.T) {
	t.Parallel()
	t.Log(lan.RunMachines(t, t.TempDir(), lan.Source(t, "testdata/erase-keys.sh"), `^all steps have passed$`))
}
