package launcher

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

var _ containerizer.Capturer = (*Launcher)(nil)

// capturePatience is how long a capture keeps its result, or an ended task's files, after the last request about it.
const capturePatience = time.Hour

// capture copies a folder of a container into a new volume, after the container has ended.
type capture struct {
	launcher *Launcher
	folder   *taskFolder
	asked    chan struct{} // gets an element with each repeated request

	mu      sync.Mutex
	request containerizer.CaptureRequest
	status  jobproto.Capture
}

// Capture implements containerizer.Capturer.
func (l *Launcher) Capture(ctx context.Context, r containerizer.CaptureRequest) (jobproto.Capture, error) {
	if _, _, err := l.findCopier(ctx, r.Volume); err != nil {
		return jobproto.Capture{}, err
	}
	if known, found := l.captures.Load(r.Volume); found && !r.DryRun {
		return known.(*capture).join(r), nil //nolint:forcetypeassert // the map holds only captures
	}
	c, folder, err := l.holdFolder(r)
	if c == nil {
		return jobproto.Capture{State: jobproto.CaptureUnknown}, err
	}
	release := sync.OnceFunc(func() {
		folder.close()
		c.readers.Done()
	})
	if r.DryRun {
		defer release()
		return folder.look(ctx)
	}
	cp := &capture{launcher: l, folder: folder, request: r, asked: make(chan struct{}, 1)}
	cp.set(jobproto.CapturePreparing, "", nil)
	if _, raced := l.captures.LoadOrStore(r.Volume, cp); raced {
		release()
	} else {
		l.spawn(func() {
			defer l.captures.CompareAndDelete(r.Volume, cp)
			cp.run(l.ctx, c.gone)
			release()
			for cp.awaitRequest(l.ctx) { // the answer may get lost, so keep it
			}
		})
	}
	return jobproto.Capture{State: jobproto.CapturePreparing}, nil
}

// holdFolder opens a folder of a running task, and counts the caller among its container's readers. The container is nil if there is none.
func (l *Launcher) holdFolder(r containerizer.CaptureRequest) (*container, *taskFolder, error) {
	c, record := l.addReader(r)
	if c == nil {
		return nil, nil, nil
	}
	folder, err := openTaskFolder(l.config.FetchPath, &record, r.Path)
	if folder == nil {
		c.readers.Done()
		return nil, nil, err
	}
	return c, folder, nil
}

func (l *Launcher) addReader(r containerizer.CaptureRequest) (*container, record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.containers {
		c.mu.Lock()
		own := r.Volume.Principal == "" || r.Volume.Principal == c.record.Principal // "" if the agent authenticates nobody
		if c.phase == running && own && !c.record.Debug && c.record.Framework == r.Framework && c.record.Task == r.Task {
			defer c.mu.Unlock()
			c.readers.Add(1)
			return c, c.record
		}
		c.mu.Unlock()
	}
	return nil, record{}
}

// join answers a repeated request, which may ask for another size. A refusal is reported once, so the next request starts over.
func (cp *capture) join(r containerizer.CaptureRequest) jobproto.Capture {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.request.Size = r.Size
	select {
	case cp.asked <- struct{}{}:
	default:
	}
	if cp.status.State == jobproto.CaptureRefused {
		cp.launcher.captures.CompareAndDelete(r.Volume, cp)
	}
	return cp.status
}

func (cp *capture) set(state jobproto.CaptureState, id string, err error) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if cp.status = (jobproto.Capture{State: state, ID: id}); err != nil {
		cp.status.Error = err.Error()
	}
}

func (cp *capture) awaitRequest(ctx context.Context) (asked bool) {
	select {
	case <-cp.asked:
		return true
	case <-time.After(capturePatience):
	case <-ctx.Done():
	}
	return false
}

// run makes the spare copy, waits until the container is gone, and then makes the volume.
func (cp *capture) run(ctx context.Context, gone <-chan struct{}) {
	final, spare := cp.request.Volume, cp.request.Volume
	spare.Name = cp.request.Spare
	_ = cp.launcher.DeleteVolume(ctx, spare) // left by an earlier agent; if it stays, the copy fails
	if _, _, err := cp.copyTo(ctx, spare); err != nil {
		cp.set(jobproto.CaptureRefused, "", err)
		return
	}
	cp.set(jobproto.CaptureReady, "", nil)
	select {
	case <-gone:
	case <-ctx.Done():
		return
	}
	cp.set(jobproto.CaptureCopying, "", nil)
	for {
		state, id, err := cp.copyTo(ctx, final)
		if err == nil {
			_ = cp.launcher.DeleteVolume(ctx, spare) // there may be none
			cp.set(state, id, nil)
			return
		}
		if cp.set(jobproto.CaptureCopying, "", err); !cp.awaitRequest(ctx) {
			return
		}
	}
}

// copyTo makes a volume with the folder's files, unless the task has written none. It fails if the copy on disk differs.
func (cp *capture) copyTo(ctx context.Context, to containerizer.VolumeRef) (_ jobproto.CaptureState, id string, _ error) {
	if found, err := cp.folder.look(ctx); err != nil || found.State == jobproto.CaptureUnchanged {
		return found.State, "", err
	}
	cp.mu.Lock()
	size := cp.request.Size
	cp.mu.Unlock()
	archive, sink := io.Pipe()
	sent, packed := sha256.New(), make(chan error, 1)
	go func() {
		err := cp.folder.pack(ctx, io.MultiWriter(sent, sink))
		sink.CloseWithError(err)
		packed <- err
	}()
	made, err := cp.launcher.ImportVolume(ctx, to, size, archive)
	if err != nil {
		archive.CloseWithError(err)
		<-packed //nolint:errcheck // packing fails because the import has
		return "", "", err
	}
	_, _ = io.Copy(io.Discard, archive) // the archive's padding
	if err = <-packed; err == nil && made.Sha256 != hex.EncodeToString(sent.Sum(nil)) {
		err = errors.New("the copy differs from the original")
	}
	if err != nil {
		return "", "", errors.Join(err, cp.launcher.DeleteVolume(ctx, to))
	}
	return jobproto.CaptureDone, made.ID, nil
}
