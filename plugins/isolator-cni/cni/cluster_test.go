//go:build linux

package cni

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// The network named "cluster" belongs to isolator-cluster, unless the site has a CNI network with that name.
func TestLeavesTheClusterNetworkAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := f.spec("on-cluster", clusternet.Name)
	if plan := f.prepare(s); len(plan.Namespaces)+len(plan.Networks) > 0 {
		t.Errorf("without a file, the plan is %+v", plan)
	}
	f.bridge(clusternet.Name, 0)
	if plan := f.prepare(s); len(plan.Networks) != 1 || plan.Networks[0].Addresses[0] != f.subnet(0)+".2" {
		t.Errorf("with a file, the plan is %+v", plan)
	}
	f.cleanup(s)
}
