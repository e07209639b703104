package persistent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Change is the creation, growth or destruction of a volume.
type Change struct {
	Folder
	Destroyed bool
	// Grown is set if the volume has grown. The space may come from a destroyed volume, so the Store treats a grown volume like a new one.
	Grown bool
	// Creator is the volume's principal. It's empty if that isn't known.
	Creator string
}

// Store makes and deletes folders in the background, so that a volume with millions of files delays only the tasks that need its
// folder or its space again. It's safe for concurrent use.
type Store struct {
	WorkDir string
	// Deleted must record on disk that a destroyed volume's data is gone. Until then, nobody can use the folder.
	Deleted func(Folder) error
	// Publish asks a resource provider to make a volume's disk available.
	Publish func(context.Context, resource.Resource) error
	// Vacate, if set, ends the containers that still have a MOUNT disk, and waits for that.
	Vacate func(ctx context.Context, disk string) error
	Log    *slog.Logger

	mu    sync.Mutex
	jobs  map[string]*job // by path
	slots map[queue]chan struct{}
}

// queue identifies the jobs that wait for each other. A principal's deletions can take hours, so each principal has its own queue on each disk.
type queue struct{ disk, creator string }

// jobsAtOnce is how many folders of one queue are changed at a time.
const jobsAtOnce = 4

// job is what remains to be done about a folder.
type job struct {
	delete, create bool
	destroys       int // how many volumes at this folder have been destroyed since the job began
	// began is closed when the job is no longer queued behind others.
	began, done chan struct{}
}

// Apply starts a change, and repeats it after errors until ctx ends. Changes of the same folder happen in order. The channel is
// closed when all of them are done.
func (s *Store) Apply(ctx context.Context, c Change) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.jobs) == 0 { // this also forgets the queues
		s.jobs, s.slots = map[string]*job{}, map[queue]chan struct{}{}
	}
	q := queue{c.Disk, c.Creator}
	if s.slots[q] == nil {
		s.slots[q] = make(chan struct{}, jobsAtOnce)
	}
	j := s.jobs[c.Path]
	if j == nil {
		j = &job{began: make(chan struct{}), done: make(chan struct{})}
		s.jobs[c.Path] = j
		go s.run(ctx, c.Folder, j, s.slots[q])
	}
	j.delete, j.create = j.delete || c.Destroyed, !c.Destroyed
	if c.Destroyed {
		j.destroys++
	}
	return j.done
}

func (s *Store) run(ctx context.Context, f Folder, j *job, slots chan struct{}) {
	begin := sync.OnceFunc(func() { close(j.began) })
	for step := s.next(ctx, f, j); step != nil; step = s.next(ctx, f, j) {
		for pause := (backoff.Backoff{First: time.Second, Last: 5 * time.Minute}); ; {
			slots <- struct{}{}
			begin()
			err := step()
			<-slots
			if err == nil {
				break
			}
			s.Log.Error("folder of a persistent volume not changed; trying again", "folder", f.Path, "error", err)
			if pause.Wait(ctx) != nil {
				return
			}
		}
	}
}

// next returns a job's next step, or ends the job and returns nil.
func (s *Store) next(ctx context.Context, f Folder, j *job) func() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case j.delete:
		j.delete = false
		return func() error {
			if err := s.Delete(ctx, f); err != nil {
				return err
			}
			return s.Deleted(f)
		}
	case j.create:
		j.create = false
		return func() error { return f.create() }
	}
	delete(s.jobs, f.Path)
	close(j.done)
	return nil
}

// Delete deletes a volume's data and waits for that. The caller must keep others from opening the folder meanwhile.
func (s *Store) Delete(ctx context.Context, f Folder) error {
	if f.Whole() && s.Vacate != nil {
		if err := s.Vacate(ctx, f.Disk); err != nil {
			return err
		}
	}
	if err := f.Delete(); err != nil || !f.Whole() {
		return err
	}
	return s.reclaim(f.Disk)
}

// Open returns the path of a volume's folder, without links, once a container can use it. mounted says that
// volumes are mounted into containers. Otherwise, tasks follow links to them.
func (s *Store) Open(ctx context.Context, volume resource.Resource, mounted bool) (string, error) {
	if volume.Provider != "" {
		if err := s.Publish(ctx, volume); err != nil {
			return "", err
		}
	}
	f := FolderOf(s.WorkDir, volume)
	if err := s.await(ctx, f); err != nil {
		return "", err
	}
	if f.Whole() {
		return s.openWhole(f.Disk, mounted)
	}
	if err := cmp.Or(f.create(), f.protect(mounted)); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(f.Path)
}

// IsAt reports whether path is one that Open returns for a volume. It doesn't wait for the volume.
func (s *Store) IsAt(volume resource.Resource, path string) bool {
	f := FolderOf(s.WorkDir, volume)
	real, err := filepath.EvalSymlinks(f.Path)
	if err != nil { // a disk that fails for a moment is no reason to take its volume away
		return !errors.Is(err, fs.ErrNotExist)
	}
	return path == real || f.Whole() && path == filepath.Join(real, ownFolder)
}

// await waits until a folder can be used. A new volume waits for its place in the queue. Otherwise, a tenant could hold up its own deletions,
// and fill the same space again and again.
func (s *Store) await(ctx context.Context, f Folder) error {
	s.mu.Lock()
	j := s.jobs[f.Path]
	if j == nil {
		s.mu.Unlock()
		return nil
	}
	ready, destroys := j.began, j.destroys
	if destroys > 0 {
		ready = j.done
	}
	s.mu.Unlock()
	select {
	case <-ready:
	case <-ctx.Done():
		return fmt.Errorf("wait until the data of earlier volumes is deleted, before using %s: %w", f.Path, context.Cause(ctx))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.destroys != destroys { // the folder may be another tenant's by now
		return errors.New("the volume was destroyed during the launch")
	}
	return nil
}
