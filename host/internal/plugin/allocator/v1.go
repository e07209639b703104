package allocator

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
)

const (
	maxBatch      = handshake.MaxBatch
	maxUnanswered = handshake.MaxUnanswered
)

// runStream serves one process of the plugin until its stream ends.
func (d *Driver) runStream(outer context.Context) error {
	group, ctx := errgroup.WithContext(outer)
	stream, err := allocatorconv.OpenRun(ctx, d.conn)
	if err != nil {
		return err
	}
	resync := make(chan string, 1) // reasons why the plugin wants a new snapshot
	group.Go(func() error {
		if err := d.startGeneration(ctx, stream); err != nil {
			return d.sendError(stream, err)
		}
		return d.sendError(stream, d.sendQueued(ctx, stream, resync))
	})
	group.Go(func() error { return d.receive(ctx, stream, resync) })
	group.Go(func() error { return d.watch(ctx) })
	err = group.Wait()
	if pauseErr := d.pause(outer); pauseErr != nil && outer.Err() == nil {
		return pauseErr
	}
	return err
}

// sendError replaces the io.EOF of a failed send: gRPC returns the actual error from Recv, which receive calls.
func (d *Driver) sendError(stream *allocatorconv.HostStream, err error) error {
	if errors.Is(err, io.EOF) {
		<-stream.Context().Done()
		return errRetry
	}
	return err
}

// sendQueued sends the queue's entries as they arrive.
func (d *Driver) sendQueued(ctx context.Context, stream *allocatorconv.HostStream, resync <-chan string) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case reason := <-resync:
			d.logger.Info("allocator requested a snapshot", "reason", reason)
			if err := d.startGeneration(ctx, stream); err != nil {
				return err
			}
		case <-d.queue.wake:
		}
		entries, lost := d.queue.take()
		if lost {
			d.logger.Warn("allocator is too slow; sending a snapshot instead of updates", "updates", maxQueued)
			if err := d.startGeneration(ctx, stream); err != nil {
				return err
			}
			continue
		}
		if err := d.flush(entries, stream); err != nil {
			return err
		}
	}
}

// flush sends entries in order, in as few messages as possible.
func (d *Driver) flush(entries []entry, stream *allocatorconv.HostStream) error {
	for len(entries) > 0 {
		n := 0
		for n < min(len(entries), maxBatch) && entries[n].update != nil {
			n++
		}
		if n > 0 {
			if err := d.sendUpdates(entries[:n], stream); err != nil {
				return err
			}
			entries = entries[n:]
			continue
		}
		for answers := range slices.Chunk(entries[0].answers, maxBatch) {
			if err := stream.SendAnswers(answers); err != nil {
				return err
			}
		}
		entries = entries[1:]
	}
	return nil
}

// sendUpdates sends entries that are updates.
func (d *Driver) sendUpdates(entries []entry, stream *allocatorconv.HostStream) error {
	updates := make([]contract.Update, len(entries))
	for i, e := range entries {
		updates[i] = e.update
	}
	last := entries[len(entries)-1].seq
	// Set this before sending: the plugin may report progress before Send returns.
	d.mu.Lock()
	before := d.stats.Sent
	d.stats.Sent = max(before, last)
	if d.runStart.IsZero() {
		d.runStart, d.runSequence = time.Now(), last
	}
	d.mu.Unlock()
	return stream.SendUpdates(before, last, updates)
}

// receive handles the plugin's messages.
func (d *Driver) receive(ctx context.Context, stream *allocatorconv.HostStream, resync chan<- string) error {
	l := &listener{driver: d}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return errRetry
		}
		if _, isStatus := status.FromError(err); !isStatus {
			return d.plugin.Bug("unreadable message: %w", err)
		}
		if err != nil {
			return err
		}
		if err := l.take(ctx, &response); err != nil {
			return err
		}
		if response.SnapshotRequest != nil {
			select {
			case resync <- display.Excerpt(*response.SnapshotRequest, maxReasonText):
			default: // a snapshot is already on its way
			}
		}
	}
}

// listener checks a plugin's messages against the contract.
type listener struct {
	driver *Driver
	last   uint64 // the id of the latest proposal
}

func (l *listener) take(ctx context.Context, r *allocatorconv.Response) error {
	d := l.driver
	if n := len(r.Allocations) + len(r.Bad); n > maxBatch {
		return d.plugin.Bug("a batch has %d proposals, more than %d", n, maxBatch)
	}
	if err := l.checkIDs(r); err != nil {
		return err
	}
	for _, bad := range r.Bad {
		d.plugin.CountBug()
		d.queue.answer([]contract.Answer{{ID: bad.ID, Refused: bad.Err.Error()}})
	}
	if r.Progress != nil {
		if err := l.progress(*r.Progress); err != nil {
			return err
		}
	}
	if len(r.Rescissions) > 0 {
		if err := d.master.Rescind(ctx, d.Stats().Generation, r.Rescissions); err != nil {
			return asMasterError(err)
		}
	}
	if len(r.Notices) > 0 {
		if err := d.master.TakeBack(ctx, d.Stats().Generation, r.Notices); err != nil {
			return asMasterError(err)
		}
	}
	if len(r.Allocations) == 0 {
		return nil
	}
	return d.propose(ctx, r.Allocations)
}

// checkIDs checks that proposal IDs grow. Answers refer to proposals by ID alone.
func (l *listener) checkIDs(r *allocatorconv.Response) error {
	before := l.last
	check := func(previous *uint64, id uint64) error {
		if id <= *previous {
			return l.driver.plugin.Bug("proposal %d comes after proposal %d", id, *previous)
		}
		*previous, l.last = id, max(l.last, id)
		return nil
	}
	good, bad := before, before
	for i := range r.Allocations {
		if err := check(&good, r.Allocations[i].ID); err != nil {
			return err
		}
	}
	for _, b := range r.Bad {
		if err := check(&bad, b.ID); err != nil {
			return err
		}
	}
	return nil
}

func (l *listener) progress(sequence uint64) error {
	d := l.driver
	d.mu.Lock()
	defer d.mu.Unlock()
	if sequence > d.stats.Sent {
		return d.plugin.Bug("it says it has considered update %d, but the last one sent is %d", sequence, d.stats.Sent)
	}
	d.stats.Considered = sequence
	d.stats.Rounds++
	if !d.runStart.IsZero() && sequence >= d.runSequence {
		d.runs.Add(time.Since(d.runStart))
		d.runStart = time.Time{}
	}
	d.progressed()
	return nil
}
