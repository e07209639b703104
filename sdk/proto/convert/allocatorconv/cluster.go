// Package allocatorconv converts the types of package allocator to the messages of mezzo.allocator.v1 and
// back. Both ends of a plugin's connection use it.
//
// Decoding only checks that values are valid by themselves: that resources are well-formed, for example,
// and IDs aren't empty. Whether they match the cluster's state is for the host to check.
package allocatorconv

import (
	"fmt"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/resourceconv"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
	resourcev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/resource/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// convertingToProto leaves out the field if no disk is being converted.
func convertingToProto(r resource.Resources) *resourcev1.Resources {
	if r.IsEmpty() {
		return nil
	}
	return resourceconv.ToProto(r)
}

func unavailabilityToProto(u *allocator.Unavailability) *allocatorv1.Unavailability {
	if u == nil {
		return nil
	}
	out := &allocatorv1.Unavailability{Start: timestamppb.New(u.Start)}
	if u.Duration != 0 {
		out.Duration = durationpb.New(u.Duration)
	}
	return out
}

func unavailabilityFromProto(p *allocatorv1.Unavailability) *allocator.Unavailability {
	if p == nil {
		return nil
	}
	return &allocator.Unavailability{Start: p.GetStart().AsTime(), Duration: p.GetDuration().AsDuration()}
}

func borrowingToProto(b allocator.Borrowing) allocatorv1.Borrowing {
	return allocatorv1.Borrowing(b) //nolint:gosec // the values are small
}

func borrowingFromProto(p allocatorv1.Borrowing) allocator.Borrowing { return allocator.Borrowing(p) }

func minAllocatableToProto(sets []resource.Quantities) *allocatorv1.MinAllocatable {
	return &allocatorv1.MinAllocatable{AnyOf: convert.List(sets, resourceconv.QuantitiesToProto)}
}

func minAllocatableFromProto(p *allocatorv1.MinAllocatable) ([]resource.Quantities, error) {
	return convert.TryList(p.GetAnyOf(), resourceconv.QuantitiesFromProto)
}

func constraintToProto(c allocator.Constraint) *allocatorv1.Constraint {
	return &allocatorv1.Constraint{
		Selector:  allocatorv1.Selector(c.Selector()) + 1,
		Attribute: c.Attribute(),
		Predicate: allocatorv1.ConstraintPredicate(c.Predicate()) + 1,
		Text:      c.Text(),
	}
}

func constraintFromProto(p *allocatorv1.Constraint) (allocator.Constraint, error) {
	if _, known := allocatorv1.Selector_name[int32(p.GetSelector())]; !known || p.GetSelector() == 0 {
		return allocator.Constraint{}, fmt.Errorf("unknown selector %d", p.GetSelector())
	}
	if _, known := allocatorv1.ConstraintPredicate_name[int32(p.GetPredicate())]; !known || p.GetPredicate() == 0 {
		return allocator.Constraint{}, fmt.Errorf("unknown predicate %d", p.GetPredicate())
	}
	return allocator.NewConstraint(
		allocator.Selector(p.GetSelector()-1), p.GetAttribute(), //nolint:gosec // known values are small
		allocator.Predicate(p.GetPredicate()-1), p.GetText()) //nolint:gosec // as above
}

func filterToProto(f *allocator.Filter) *allocatorv1.Filter {
	if f == nil {
		return nil
	}
	return &allocatorv1.Filter{Refuse: durationpb.New(f.Refuse)}
}

func filterFromProto(p *allocatorv1.Filter) *allocator.Filter {
	if p == nil {
		return nil
	}
	return &allocator.Filter{Refuse: p.GetRefuse().AsDuration()}
}
