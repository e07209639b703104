//go:build linux

package hostile

import (
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func hasReservedDisk(o *mesos.Offer) bool { return cluster.Amount(o, "disk") > 100 }

func mallorysVolume(id string, mb float64) *mesos.Resource {
	disk := cluster.Scalar("disk", mb)
	disk.Role = new("mallory")
	v := cluster.Volume(id, disk)
	v.Disk.Persistence.Principal, v.Disk.Volume.ContainerPath = new("mallory"), new("d")
	return v
}

// A volume keeps its data when it shrinks, so a tenant could fill the same space again and again.
func TestPoliciesDenyShrinking(t *testing.T) {
	c := start(t, cluster.Site{Resources: "cpus:4;mem:2048;disk:100;disk(mallory):1000"})
	f, more := cluster.Subscribe(t, c, as(mallory)), cluster.Scalar("disk", 500)
	more.Role = new("mallory")
	small, large := mallorysVolume("full", 500), mallorysVolume("full", 1000)
	ends := f.Operate(f.Offer(hasReservedDisk), cluster.Create(small), cluster.GrowVolume(small, more))
	if ends[1].GetState() != mesos.OperationState_OPERATION_FINISHED {
		t.Fatalf("GROW_VOLUME ends with %v", ends[1])
	}
	s := f.Operate(f.Offer(hasReservedDisk), cluster.ShrinkVolume(large, 999))[0]
	if s.GetState() != mesos.OperationState_OPERATION_ERROR || !strings.Contains(s.GetMessage(), "may not shrink") {
		t.Errorf("SHRINK_VOLUME ends with %v", s)
	}
}
