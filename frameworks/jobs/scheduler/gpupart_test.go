package scheduler

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestOnlyTheHolderOfABorrowedGPUMayBePreempted(t *testing.T) {
	t.Parallel()
	v := &job.Version{Spec: job.Spec{Task: job.Task{Command: "serve", GPUFraction: 0.25}}}
	for _, borrowed := range []bool{false, true} {
		part := job.Instance{GPU: job.GPUPart{Holder: job.NewHolderID("a.1"), Fraction: 0.25, Borrowed: borrowed}}
		holder, version := job.HolderOf(&part, v)
		launch := placement.Launch{Instance: holder, Version: version}
		labels := describe(launch, resource.Resources{}, "", "nobody").GetLabels().GetLabels()
		has := func(key string) bool {
			return slices.ContainsFunc(labels, func(l *mesos.Label) bool { return l.GetKey() == key })
		}
		if !has(gpupart.SharedLabel) || has(lending.PreemptibleLabel) != borrowed {
			t.Errorf("borrowed: %v; the holder has the labels %v", borrowed, labels)
		}
		if launchOrder(placement.Launch{Instance: part}) < launchOrder(launch) {
			t.Errorf("borrowed: %v; the part is launched before its holder", borrowed)
		}
	}
}
