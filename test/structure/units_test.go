package structure

import (
	"os"
	"strings"
	"testing"
)

// Masters and agents put processes into cgroups. With version 1, systemd moves them back out unless the unit has Delegate.
func TestUnitsDelegateCgroups(t *testing.T) {
	t.Parallel()
	for daemon, want := range map[string]string{"master": "Delegate=yes", "agent": "Delegate=yes\nDelegate=cpuacct blkio devices"} {
		unit, err := os.ReadFile("../../configs/systemd/mezzo-" + daemon + ".service")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(unit), "\n"+want+"\n") {
			t.Errorf("the %s's unit lacks %q", daemon, want)
		}
	}
}
