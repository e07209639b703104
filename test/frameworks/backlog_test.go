//go:build linux

package frameworks

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// As in the Go client, only 16 MiB of messages and large updates wait for a handler.
func TestPythonLimitsUnreadEvents(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"message", "update", "parts", "groups"} {
		cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", filepath.Join(cluster.Suite.Root, "test/frameworks/testdata/backlog.py"), kind)
		cmd.Env = []string{"PYTHONPATH=" + filepath.Join(cluster.Suite.Root, "sdk", "python")}
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != "16 large, 2 small\n" {
			t.Errorf("%s: %v: %s", kind, err, out)
		}
	}
}

func TestPythonDropsRescindedOffers(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", filepath.Join(cluster.Suite.Root, "test/frameworks/testdata/rescind.py"))
	cmd.Env = []string{"PYTHONPATH=" + filepath.Join(cluster.Suite.Root, "sdk", "python")}
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "offers a b\noffers f\nrescind a\n" {
		t.Errorf("%v: %s", err, out)
	}
}
