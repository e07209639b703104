package plugintest

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/oversubscription"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/oversubscriptionconv"
	oversubscriptionv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/oversubscription/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func oversubscriptionChecks() []check {
	const read = "docs/reference/wire.md#oversubscription"
	return []check{
		{
			name: "empty agent", read: read, says: "An estimate has no more than the agent has, even if that is nothing.",
			run: func(b *bench) {
				_, use := b.probed()
				use()
			},
		},
		{
			name: "changing usage", run: checkEstimates, read: read,
			says: "Estimates are valid and preempt only revocable containers, while usage rises, falls or is missing.",
		},
		concurrently((*bench).probed, read),
	}
}

func estimate(ctx context.Context, conn grpc.ClientConnInterface, r oversubscription.EstimateRequest) error {
	response, err := oversubscriptionv1.NewOversubscriptionServiceClient(conn).Estimate(ctx, oversubscriptionconv.EstimateRequestToProto(r))
	if err == nil {
		_, err = oversubscriptionconv.EstimateFromProto(response.GetEstimate()).Check(r)
	}
	return err
}

func probeEstimator(ctx context.Context, conn grpc.ClientConnInterface) error {
	return estimate(ctx, conn, oversubscription.EstimateRequest{})
}

func checkEstimates(b *bench) {
	holding := func(revocable bool) resource.Resources {
		r, err := resource.New(resource.Resource{Name: "cpus", Scalar: 4000, Revocable: revocable},
			resource.Resource{Name: "mem", Scalar: 4096_000, Revocable: revocable})
		if err != nil {
			b.fatalf("%v", err)
		}
		return r
	}
	p, start := b.ready(b.dataDir()), time.Now()
	for i, usage := range []*oversubscription.Usage{
		nil,
		{Timestamp: start},
		{Timestamp: start}, // no time has passed
		{Timestamp: start.Add(time.Hour)},
		{Timestamp: start.Add(2 * time.Hour), CPUsTime: 8 * time.Hour, MemoryBytes: 8 << 30}, // more than it holds
		{Timestamp: start.Add(3 * time.Hour)},                                                // the counter went back
		nil,
	} {
		ctx, cancel := b.call()
		err := estimate(ctx, p.conn, oversubscription.EstimateRequest{Total: holding(false), Containers: []oversubscription.Container{
			{ID: "lender", Framework: "kit", Executor: "lender", Resources: holding(false).Allocate("kit"), Usage: usage},
			{ID: "borrower", Framework: "kit", Executor: "borrower", Resources: holding(true).Allocate("kit"), Usage: usage},
		}})
		cancel()
		if err != nil {
			b.fatalf("call %d of Estimate, with the usage %+v: %v", i+1, usage, err)
		}
	}
}
