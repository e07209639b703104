package logship

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// The pauses between two looks at a container's files. They grow while there's nothing new, or while the logger fails.
const (
	shortestPause = 50 * time.Millisecond
	idlePause     = time.Second
	failingPause  = 5 * time.Second
)

// job sends the output of one container. Its record lacks the labels, which stay on the disk: a principal can have thousands of
// ended containers whose output isn't sent yet.
type job struct {
	*Shipper
	record
	calls   chan struct{} // the principal's slots
	labeled bool          // the container has labels
	end     chan struct{} // closed when the container has ended
	saved   [2]position
	savedAt time.Time
	lost    bool // a loss was logged
}

func (j *job) run(ctx context.Context) {
	for pause := shortestPause; ctx.Err() == nil; {
		more, err := j.turn(ctx)
		if j.end == nil && (!more && err == nil || j.sandboxGone()) {
			_ = os.Remove(j.path(j.record)) // if it stays, the next agent sends some output again
			return
		}
		if time.Since(j.savedAt) >= idlePause {
			j.checkpoint()
		}
		switch {
		case err != nil:
			j.warning.Do(func() { j.log.Warn("output not sent to the logger; trying again", "error", err) })
			pause = min(2*pause, failingPause)
		case more:
			pause = shortestPause
			continue
		default:
			pause = min(2*pause, idlePause)
		}
		select {
		case <-j.end:
			j.end = nil
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	j.checkpoint()
}

// turn sends the next piece of each stream. If there is none and the container has ended, it tells the logger.
func (j *job) turn(ctx context.Context) (more bool, err error) {
	if !j.takeSlot() {
		return false, nil
	}
	defer func() { <-j.calls }()
	buffer := j.buffers.Get().(*[logger.MaxData]byte)
	defer j.buffers.Put(buffer)
	for i, at := range j.Streams {
		p, err := at.read(j.Sandbox, buffer[:])
		if err == nil && len(p.data) > 0 {
			err = j.withLabels(func(r record) error {
				return j.to.Write(ctx, logger.WriteRequest{Container: r.Container, Stream: at.Stream, Offset: at.Sent, Data: p.data, Times: p.times})
			})
		}
		if err != nil {
			return false, err
		}
		j.Streams[i], more = p.next, more || len(p.data) > 0
		if p.gap && !j.lost {
			j.lost = true
			j.log.Warn("output may have been deleted before the logger got it", "container", j.Container.ID, "stream", at.Stream)
		}
	}
	if !more && j.end == nil {
		return false, j.withLabels(func(r record) error { return j.to.Close(ctx, logger.CloseRequest{Container: r.Container}) })
	}
	return more, nil
}

// takeSlot waits for one of the principal's slots. It gives up once the container has ended and its sandbox is gone. Otherwise, a tenant
// could block all of its slots by keeping its files locked, and pile up jobs that count toward no limit.
func (j *job) takeSlot() bool {
	select {
	case j.calls <- struct{}{}:
		return true
	default:
	}
	waiting, stop := context.WithCancel(context.Background())
	defer stop()
	j.stopWhenGone(waiting, stop, j.end)
	select { // only once: each new attempt would go to the back of the queue
	case j.calls <- struct{}{}:
		return true
	case <-waiting.Done():
		j.end = nil
		return false
	}
}

// stopWhenGone calls stop once end is nil or closed, and the sandbox is gone. It checks in the background until ctx ends. Timers take less
// memory than a second goroutine for each waiting job.
func (j *job) stopWhenGone(ctx context.Context, stop func(), end <-chan struct{}) {
	time.AfterFunc(failingPause, func() {
		select {
		case <-end:
			end = nil
		default:
		}
		switch {
		case ctx.Err() != nil:
		case end == nil && j.sandboxGone():
			stop()
		default:
			j.stopWhenGone(ctx, stop, end)
		}
	})
}

// withLabels calls f with the whole record. If somebody has removed the file, the labels are lost. The caller holds a slot.
func (j *job) withLabels(f func(record) error) error {
	r := j.record
	if j.labeled {
		done, _ := j.decoding.Take(context.Background(), r.Principal, 1) // only a context can make it fail
		labels, err := loadLabels(j.path(r))
		done()
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r.Container.Labels = labels
	}
	return f(r)
}

// sandboxGone keeps jobs from piling up while a logger is down: there are never more than sandboxes.
func (j *job) sandboxGone() bool {
	_, err := os.Lstat(j.Sandbox)
	return errors.Is(err, fs.ErrNotExist)
}

// checkpoint records the positions. If that fails, it's tried again later.
func (j *job) checkpoint() {
	if j.Streams == j.saved || !j.takeSlot() {
		return
	}
	defer func() { <-j.calls }()
	if j.withLabels(j.save) == nil {
		j.saved, j.savedAt = j.Streams, time.Now()
	}
}
