package job

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

var resourceName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_./-]{0,62}$`)

func (t *Task) normalizeResources(p *problems) {
	p.between("the number of resources", len(t.Resources), 0, maxBlocks)
	for name, amount := range t.Resources {
		p.require(resourceName().MatchString(name), "resources: %.70q isn't the name of a resource", name)
		p.require(!slices.Contains([]string{"cpus", "mem", "disk", "gpus", "ports"}, name), "resources: %.70s has its own setting in the task", name)
		p.require(amount >= 0.001 && amount <= 1e9, "resources: %.70s must be between 0.001 and 1000000000", name)
	}
	slices.Sort(t.Revocable)
	t.Revocable = slices.Compact(t.Revocable)
	for _, name := range t.Revocable {
		p.require(name == "cpus" || name == "mem" || t.Request().Custom[name] > 0, `revocable can have "cpus", "mem" and names from resources, not %.70q`, name)
	}
	p.require(len(t.Revocable) == 0 || !t.Resident(), "persistent volumes need reservations, so they don't go with revocable")
	p.require(!t.IsPod() || len(t.Resources)+len(t.Revocable) == 0, "a pod can't have custom or revocable resources")
}
