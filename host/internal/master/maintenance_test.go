package master

import (
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// A large change of the schedule leaves room for other commits, and a new leader never finds half of it.
func TestLargeSchedule(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	change := ChangeMaintenance{Action: ReplaceSchedule, Reply: 1}
	for i := range 3 * machinesPerCommit {
		change.Machines = append(change.Machines, registry.Machine{Hostname: fmt.Sprint("node", i)})
	}
	r.held = true
	r.step(change)
	for range 2 {
		if len(r.commits) != 1 || len(r.commits[0].Op.(registry.ChangeSchedule).Put) != machinesPerCommit {
			t.Fatalf("%d commits are pending; want one with %d machines", len(r.commits), machinesPerCommit)
		}
		r.step(r.makeCommits()[0])
	}
	if len(r.replies) > 0 || r.m.machines.len() > 0 {
		t.Errorf("before the last commit: %d replies and %d machines", len(r.replies), r.m.machines.len())
	}
	r.held = false
	if r.elect(); r.m.machines.len() > 0 {
		t.Errorf("the next leader has %d machines", r.m.machines.len())
	}
	change.Machines = change.Machines[1:]
	r.step(change)
	if want := len(change.Machines); len(r.replies) != 1 || r.m.machines.len() != want || len(r.reg.Machines) != want {
		t.Errorf("%d replies; the master has %d machines and the registry %d, want %d", len(r.replies), r.m.machines.len(), len(r.reg.Machines), want)
	}
}
