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

// journald counts the lines of a whole unit, so one tenant could hit the rate limit and make it drop everybody's audit lines.
func TestUnitsKeepAllLines(t *testing.T) {
	t.Parallel()
	for _, daemon := range []string{"master", "agent", "jobs"} {
		unit, err := os.ReadFile("../../configs/systemd/mezzo-" + daemon + ".service")
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(unit), "\nLogRateLimitBurst=10000000\n") {
			t.Errorf("the %s's unit doesn't lift journald's rate limit", daemon)
		}
	}
}
