package structure

import (
	"os"
	"strings"
	"testing"
)

// Masters and agents put processes into cgroups. With version 1, systemd moves them back out unless the unit has Delegate.
func TestUnitsDelegateCgroups(t *testing.T) {
	t.Parallel()
	for _, daemon := range []string{"master", "agent"} {
		unit, err := os.ReadFile("../../configs/systemd/mezzo-" + daemon + ".service")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(unit), "\nDelegate=yes\n") {
			t.Errorf("the %s's unit lacks Delegate=yes", daemon)
		}
	}
}
