package provider

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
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
		return s.note(op)
	}
	finished, err := s.end(op, c, refusal)
	if err != nil {
		return err
	}
	if finished || needsDriver(op) {
		s.unsaved = append(s.unsaved, keyOf(op))
		return nil
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	if err := s.save(); err != nil {
		return err
	}
	return s.report() // the agent assumed that the operation would succeed, so it needs the real total
}

// flush saves the state, and then starts the new operations that need the driver. For those that have ended, it reports the result or starts
// to empty their disks.
func (s *storage) flush(ctx context.Context) error {
	keys, begun := s.unsaved, s.unstarted
	if len(keys)+len(begun) == 0 {
		return nil
	}
	s.unsaved, s.unstarted = nil, nil
	if err := s.save(); err != nil {
		return err
	}
	for _, op := range begun {
		s.run(ctx, op)
	}
	if slices.ContainsFunc(keys, s.awaitsEmptying) {
		s.startEmptying(ctx)
	}
	for _, key := range slices.DeleteFunc(keys, s.awaitsEmptying) {
		if err := s.postEnd(key); err != nil {
			return err
		}
	}
	return nil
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

// note adds a CREATE_DISK or DESTROY_DISK operation to the state. The next flush saves it, and only then starts it.
func (s *storage) note(op *resourceprovider.Event_ApplyOperation) (err error) {
	s.state.Running[keyOf(op)], err = proto.Marshal(op)
	s.unstarted = append(s.unstarted, op)
	return err
}

// run starts a worker that carries out a saved CREATE_DISK or DESTROY_DISK operation. The worker retries until the driver gives a definite answer.
func (s *storage) run(ctx context.Context, op *resourceprovider.Event_ApplyOperation) {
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
			s.unsaved = append(s.unsaved, keyOf(op))
			_, err := s.end(op, c, refusal)
			return err
		}
	})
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

// end applies an operation's conversion to the total, unless the operation failed, and notes its final status. The caller must save that.
func (s *storage) end(op *resourceprovider.Event_ApplyOperation, c conversion.Conversion, failure error) (finished bool, err error) {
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
	return failure == nil, nil
}

func (s *storage) count(op *resourceprovider.Event_ApplyOperation, end mesos.OperationState) {
	s.m.countersOf(s.id()).add(operationMetric(op.GetInfo().GetType(), end), 1)
}
