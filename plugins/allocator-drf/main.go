// Command allocator-drf is an allocator plugin that shares a cluster fairly. It implements hierarchical
// dominant resource fairness (DRF) with weights and quotas; the code is in package drf.
package main

import (
	"github.com/mezzo-cluster/mezzo/internal/sys/memsize"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

func main() {
	memsize.LimitHeap()
	serve.EventAllocator("drf", version.Number(), drf.New, serve.Doc("Shares the cluster fairly among roles and frameworks (DRF)."))
}
