package main

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// sharer works like testAllocator, but breaks one of the rules for requests, notices and shares.
type sharer struct {
	allocator.Allocator
	mode    string
	waiting bool
}

func newSharer(mode string) func(context.Context, sdk.Host, Config) (*sharer, error) {
	return func(context.Context, sdk.Host, Config) (*sharer, error) {
		return &sharer{Allocator: allocator.FromCycler(&testAllocator{}, time.Second), mode: mode}, nil
	}
}

func (a *sharer) Update(r allocator.UpdateRequest) error {
	for _, u := range r.Updates {
		if _, ok := u.(allocator.Waiting); ok {
			a.waiting = true
		}
	}
	return a.Allocator.Update(r)
}

func (a *sharer) Allocate(ctx context.Context, r allocator.AllocateRequest) ([]allocator.Allocation, time.Time, error) {
	if a.waiting && a.mode == "withholds" {
		return nil, time.Time{}, nil
	}
	return a.Allocator.Allocate(ctx, r)
}

func (a *sharer) TakeBack(_ context.Context, r allocator.TakeBackRequest) ([]allocator.Notice, error) {
	if a.waiting && a.mode == "seizes" {
		return []allocator.Notice{{Framework: "framework-1", Agent: "agent-000", Deadline: r.Now, Tasks: []string{"service"}}}, nil
	}
	return nil, nil
}

func (*sharer) Shares(allocator.SharesRequest) ([]allocator.Share, error) {
	return []allocator.Share{{Role: "ops", Waiters: []allocator.Waiter{{Framework: "framework-2"}}}}, nil
}
