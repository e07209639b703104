package agent

import (
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The agent's loop makes this error. Quoting the whole names of a hundred tasks would keep it busy for half a second.
func TestLongUserOfCheckIsNotQuoted(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("\x7f", 128<<10)
	info := &mesos.TaskInfo{
		Command:     &mesos.CommandInfo{User: new("a" + long)},
		HealthCheck: &mesos.HealthCheck{Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{User: &long}},
	}
	checks, err := readChecks(info)
	if err != nil {
		t.Fatal(err)
	}
	checked := &task{facts: facts{checks: checks}}
	if err := checked.refuseCheckUsers(info, ""); err == nil || len(err.Error()) > 1024 {
		t.Errorf("got %.100v, want a short error", err)
	}
}
