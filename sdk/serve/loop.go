package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
)

const (
	// gather is how long updates may keep arriving before the allocator must act on them.
	gather = 50 * time.Millisecond
	// proposeAtOnce is the maximum number of allocations in one batch. The host handles a batch while the allocator
	// makes the next.
	proposeAtOnce = 250
	// retry is how long to wait after Allocate returned an error.
	retry = time.Second
)

// loop makes all calls to an Allocator during one Run, one after the other.
type loop struct {
	allocator allocator.Allocator
	in        <-chan received
	out       chan<- *outgoing
	questions <-chan question
	documents <-chan struct{}
	log       *slog.Logger

	ready      bool   // the allocator has a complete snapshot and all updates since
	partial    bool   // some chunks of the snapshot with this sequence have arrived
	due        bool   // something has changed since the last Allocate
	sequence   uint64 // of the last update that the allocator got
	reported   uint64 // sequence of the last progress report
	unreported bool   // no progress report since the snapshot
	noticed    bool   // notices have been sent, and no request for a snapshot after them
	next       time.Time
	pending    pending
}

// run returns nil when the stream or ctx ends.
func (l *loop) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		var wake <-chan time.Time
		if l.ready && !l.due && !l.next.IsZero() {
			timer.Reset(time.Until(l.next))
			wake = timer.C
		}
		if !l.canAllocate() || !l.due {
			if ended, err := l.wait(ctx, wake); ended {
				return err
			}
		}
		if ended, err := l.gather(ctx); ended {
			return err
		}
		if l.due && l.canAllocate() {
			if err := l.allocate(ctx); err != nil {
				return err
			}
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

func (l *loop) canAllocate() bool { return l.ready && l.pending.len() < handshake.MaxUnanswered }

// wait blocks until something happens.
func (l *loop) wait(ctx context.Context, wake <-chan time.Time) (ended bool, err error) {
	select {
	case r, open := <-l.in:
		return l.take(ctx, r, open)
	case q := <-l.questions:
		q(l.ready)
	case <-l.documents:
		l.due = true
	case <-wake:
		l.due = true
	case <-ctx.Done():
		return true, nil
	}
	return false, nil
}

// gather handles the messages that have already arrived, so that one Allocate considers them all.
func (l *loop) gather(ctx context.Context) (ended bool, err error) {
	for until := clock().Add(gather); clock().Before(until); {
		select {
		case r, open := <-l.in:
			if ended, err := l.take(ctx, r, open); ended {
				return ended, err
			}
		case q := <-l.questions:
			q(l.ready)
		case <-ctx.Done():
			return true, nil
		default:
			return false, nil
		}
	}
	return false, nil
}

// take passes a message to the allocator.
func (l *loop) take(ctx context.Context, r received, open bool) (ended bool, err error) {
	switch {
	case !open, errors.Is(r.err, io.EOF):
		return true, nil
	case r.err != nil:
		return true, r.err
	case r.Kind == allocatorconv.SnapshotRequestChunk:
		err := l.takeChunk(&r.Request)
		if l.ready && l.noticed { // the host may have made the snapshot before they arrived, and then nobody would withdraw them
			l.lostIf(ctx, errors.New("the snapshot may lack the latest notices"))
		}
		return err != nil, err
	case !l.ready:
		return false, nil // useless until the requested snapshot arrives
	case r.Kind == allocatorconv.UpdatesRequest:
		l.sequence = r.Sequence
		l.lostIf(ctx, l.allocator.Update(allocator.UpdateRequest{Now: clock(), Updates: r.Updates}))
	case r.Kind == allocatorconv.AnswersRequest:
		l.takeAnswers(ctx, r.Answers)
	default:
		return false, nil // unknown to this version
	}
	l.due = true
	return false, nil
}

// takeChunk passes a chunk of a snapshot to the allocator, without waiting for the others.
func (l *loop) takeChunk(r *allocatorconv.Request) error {
	switch {
	case r.First:
		l.pending.void()
		l.allocator.Reset()
		l.ready, l.partial, l.sequence = false, true, r.Sequence
	case !l.partial || l.sequence != r.Sequence:
		return status.Errorf(codes.InvalidArgument, "the first chunk of snapshot %d is missing", r.Sequence)
	}
	if err := l.allocator.Update(allocator.UpdateRequest{Now: clock(), Updates: r.Updates}); err != nil {
		return fmt.Errorf("load snapshot %d: %w", r.Sequence, err)
	}
	if r.Last {
		l.ready, l.partial, l.due, l.unreported, l.next = true, false, true, true, time.Time{}
	}
	return nil
}

func (l *loop) takeAnswers(ctx context.Context, answers []allocator.Answer) {
	valid, allocated, err := l.pending.settle(answers)
	if err != nil {
		l.lostIf(ctx, err)
		return
	}
	if len(valid) > 0 {
		l.lostIf(ctx, l.allocator.Answer(allocator.AnswerRequest{Now: clock(), Answers: valid}))
	}
	if len(allocated) > 0 && l.ready {
		l.lostIf(ctx, l.allocator.Update(allocator.UpdateRequest{Now: clock(), Updates: allocated}))
	}
}

// emit passes a message to the sender, unless the Run ends.
func (l *loop) emit(ctx context.Context, o *outgoing) {
	select {
	case l.out <- o:
	case <-ctx.Done():
	}
}

// lostIf requests a snapshot if err isn't nil, because the allocator no longer knows the state of the cluster.
func (l *loop) lostIf(ctx context.Context, err error) {
	if err == nil {
		return
	}
	l.log.Error("allocator lost track of the cluster; requesting a snapshot", "error", err)
	l.ready, l.noticed = false, false
	l.emit(ctx, &outgoing{lost: err.Error()})
}

// allocate asks the allocator for one batch of proposals. If it's full, there may be more, and due stays set.
func (l *loop) allocate(ctx context.Context) error {
	limit := min(proposeAtOnce, handshake.MaxUnanswered-l.pending.len())
	proposed, next, err := l.allocator.Allocate(ctx, allocator.AllocateRequest{Now: clock(), Max: limit})
	if err != nil {
		if ctx.Err() == nil {
			l.log.Error("Allocate failed; trying again", "error", err, "after", retry)
		}
		l.due, l.next = false, clock().Add(retry)
		return nil
	}
	if err := l.propose(ctx, proposed, limit); err != nil {
		return err
	}
	l.next = next
	if len(proposed) == limit {
		return nil // there may be more
	}
	l.due = false
	if err := l.rescind(ctx); err != nil {
		return err
	}
	if err := l.takeBack(ctx); err != nil {
		return err
	}
	if d, ok := l.allocator.(allocator.Deferrer); ok && d.Deferred() {
		return nil
	}
	if l.unreported || l.reported != l.sequence {
		l.reported, l.unreported = l.sequence, false
		sequence := l.sequence
		l.emit(ctx, &outgoing{progress: &sequence})
	}
	return nil
}

func (l *loop) propose(ctx context.Context, proposed []allocator.Allocation, limit int) error {
	if len(proposed) == 0 {
		return nil
	}
	if len(proposed) > limit {
		return bug("it proposed %d allocations, more than %d", len(proposed), limit)
	}
	for i := range proposed {
		if !l.pending.add(&proposed[i]) {
			return bug("the ID of allocation %d isn't greater than the one before", proposed[i].ID)
		}
	}
	l.emit(ctx, &outgoing{allocations: proposed})
	return nil
}

func (l *loop) rescind(ctx context.Context) error {
	r, ok := l.allocator.(allocator.Rescinder)
	if !ok {
		return nil
	}
	batch, err := r.Rescind(ctx, allocator.RescindRequest{Now: clock(), Max: handshake.MaxBatch})
	switch {
	case err != nil:
		l.log.Error("Rescind failed; trying again", "error", err, "after", retry)
		l.next = earlier(l.next, clock().Add(retry))
	case len(batch) > handshake.MaxBatch:
		return bug("it returned %d rescissions, more than %d", len(batch), handshake.MaxBatch)
	case len(batch) > 0:
		l.due = len(batch) == handshake.MaxBatch // there may be more
		l.emit(ctx, &outgoing{rescissions: batch})
	}
	return nil
}

func (l *loop) takeBack(ctx context.Context) error {
	lender, ok := l.allocator.(allocator.Lender)
	if !ok {
		return nil
	}
	batch, err := lender.TakeBack(ctx, allocator.TakeBackRequest{Now: clock(), Max: handshake.MaxBatch})
	switch {
	case err != nil:
		l.log.Error("TakeBack failed; trying again", "error", err, "after", retry)
		l.next = earlier(l.next, clock().Add(retry))
	case len(batch) > handshake.MaxBatch:
		return bug("it returned %d notices, more than %d", len(batch), handshake.MaxBatch)
	case len(batch) > 0:
		l.due = l.due || len(batch) == handshake.MaxBatch // there may be more
		l.noticed = true
		l.emit(ctx, &outgoing{notices: batch})
	}
	return nil
}

// earlier returns the earlier of two times. a may be zero, which means none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

func bug(format string, args ...any) error {
	return status.Errorf(codes.Internal, "the allocator has a bug: "+format, args...)
}
