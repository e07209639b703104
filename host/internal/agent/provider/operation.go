package provider

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/resourceprovider"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/sdk/volume"
)

func (s *storage) apply(ctx context.Context, op *resourceprovider.Event_ApplyOperation) error {
	if !bytes.Equal(op.GetResourceVersionUuid().GetValue(), s.version) {
		s.count(op, mesos.OperationState_OPERATION_DROPPED)
		s.drop(op.GetOperationUuid(), "The resource provider's resources have changed in the meantime")
		return nil
	}
	return s.begin(ctx, op)
}

func needsDriver(op *resourceprovider.Event_ApplyOperation) bool {
	return op.GetInfo().GetType() == mesos.Offer_Operation_CREATE_DISK || op.GetInfo().GetType() == mesos.Offer_Operation_DESTROY_DISK
}

// begin starts an operation. Operations that need the driver can finish in any order, because the agent has set their sources aside. All
// others change the total immediately, because the agent already relies on their results.
func (s *storage) begin(ctx context.Context, op *resourceprovider.Event_ApplyOperation) error {
	if disk := destroyed(op); disk != "" && s.mustWait(disk) {
		s.workers.destructions = append(s.workers.destructions, op)
		return nil
	}
	c, refusal := s.check(op)
	if refusal == nil && op.GetInfo().GetType() == mesos.Offer_Operation_CREATE_DISK {
		refusal = s.checkRoom(c.From)
	}
	if refusal == nil && needsDriver(op) {
		return s.start(ctx, op)
	}
	return s.finish(ctx, op, c, refusal)
}

// finish ends an operation and reports that, unless its disks must be emptied first.
func (s *storage) finish(ctx context.Context, op *resourceprovider.Event_ApplyOperation, c conversion.Conversion, failure error) error {
	succeeded, err := s.end(op, c, failure)
	switch {
	case err != nil:
		return err
	case !succeeded && !needsDriver(op):
		return s.report() // the agent assumed that the operation would succeed, so it needs the real total
	case s.awaitsEmptying(keyOf(op)):
		s.startEmptying(ctx)
		return nil
	}
	return s.postEnd(keyOf(op))
}

// check returns how an operation changes the provider's resources, or an error if it can't be applied to them.
func (s *storage) check(op *resourceprovider.Event_ApplyOperation) (conversion.Conversion, error) {
	c, err := conversion.Of(op.GetInfo())
	if err == nil {
		_, err = c.Unallocate().Apply(s.total)
	}
	return c, err
}

// checkRoom returns an error if another disk would make the total too large. It counts the disks that the driver may still be creating.
func (s *storage) checkRoom(source resource.Resources) error {
	size := s.total.Size() + source.Size()
	for _, encoded := range s.state.Running {
		size += len(encoded) // it includes the source
	}
	if size > maxResources {
		return errors.New("the provider has too many disks: offers have no room for more")
	}
	return nil
}

// start saves a CREATE_DISK or DESTROY_DISK operation, and hands it to a worker. The worker retries until the driver gives a definite answer.
func (s *storage) start(ctx context.Context, op *resourceprovider.Event_ApplyOperation) (err error) {
	if s.state.Running[keyOf(op)], err = proto.Marshal(op); err != nil {
		return err
	}
	if err := s.save(); err != nil {
		return err
	}
	s.workers.stale = true
	c, refusal := s.check(op)
	s.background(ctx, destroyed(op), func() func() error {
		var made volume.Disk
		for pause := (backoff.Backoff{First: time.Second, Last: 30 * time.Second}); refusal == nil; {
			var err error
			if c.To, made, err = s.callDriver(ctx, op, c.From); err == nil || sdk.CodeOf(err).Final() || pause.Wait(ctx) != nil {
				refusal = err
				break
			}
			s.m.Log.Warn("storage driver unavailable; trying again", "name", s.Info.GetName(), "error", err)
		}
		return func() error {
			if refusal == nil && made.ID != "" {
				s.state.Capabilities[made.ID] = made.Capability
			} else if refusal == nil {
				delete(s.state.Capabilities, destroyed(op))
			}
			return s.finish(ctx, op, c, refusal)
		}
	})
	return nil
}

// callDriver creates or deletes a disk, and returns what the source has become. It is idempotent.
func (s *storage) callDriver(ctx context.Context, op *resourceprovider.Event_ApplyOperation, source resource.Resources,
) (to resource.Resources, made volume.Disk, err error) {
	for r := range source.All() { // there is one
		if err := s.checkOffered(ctx, r); err != nil {
			return to, made, err
		}
		if op.GetInfo().GetType() == mesos.Offer_Operation_CREATE_DISK {
			to, made, err = s.createDisk(ctx, "mezzo-"+keyOf(op), r, op.GetInfo().GetCreateDisk())
		} else {
			to, err = s.destroyDisk(ctx, r)
		}
	}
	return to, made, err
}

// end applies an operation's conversion to the total, unless the operation failed, and saves its final status.
func (s *storage) end(op *resourceprovider.Event_ApplyOperation, c conversion.Conversion, failure error) (succeeded bool, err error) {
	key, status := keyOf(op), &mesos.OperationStatus{State: mesos.OperationState_OPERATION_FINISHED.Enum(), Uuid: newUUID()}
	total, overflow := c.Unallocate().Apply(s.total)
	if failure = cmp.Or(failure, overflow); failure != nil {
		status.State, status.Message = mesos.OperationState_OPERATION_FAILED.Enum(), new(failure.Error())
	} else {
		s.total, status.ConvertedResources = total, wire.ToMesos(c.To, refined)
	}
	if failure == nil && op.GetInfo().GetType() == mesos.Offer_Operation_DESTROY {
		for r := range c.From.All() {
			s.state.Emptying[r.Disk.Source.ID] = append(s.state.Emptying[r.Disk.Source.ID], key)
		}
	}
	if s.state.Ended[key], err = proto.Marshal(status); err != nil {
		return false, err
	}
	delete(s.state.Running, key)
	if !s.awaitsEmptying(key) {
		s.count(op, status.GetState())
	}
	return failure == nil, s.save()
}

func (s *storage) count(op *resourceprovider.Event_ApplyOperation, end mesos.OperationState) {
	s.m.countersOf(s.id()).add(operationMetric(op.GetInfo().GetType(), end), 1)
}
