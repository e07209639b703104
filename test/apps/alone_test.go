//go:build linux

package apps

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// A member's laptop has the file mezzo, and no other program of Mezzo.
func TestMemberNeedsOnlyMezzo(t *testing.T) {
	shared := t.TempDir()
	check(t, os.WriteFile(filepath.Join(shared, "web.hcl"), content(t, "../../configs/web.hcl"), 0o644))
	lan.RunMachines(t, shared, lan.Source(t, "testdata/alone.sh"))
}
