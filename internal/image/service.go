package image

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Service offers an image store to the agent. A runtime embeds it, and declares isolator.CanStoreImages. It's safe to
// kill the process at any time, because the next process recovers everything from the store's folder.
type Service struct {
	boot string
	run  Runner
	log  *slog.Logger
	// containers serializes the calls for each container, because a call that the agent has canceled may still be running.
	containers turn.Lines

	mu      sync.Mutex
	current *session // nil unless the store is open
	broken  error    // why the last attempt to open the store failed
}

var _ isolator.ImageStore = (*Service)(nil)

// NewService returns a service whose store isn't open yet. boot is the machine's boot ID.
func NewService(boot string, run Runner, log *slog.Logger) *Service {
	return &Service{boot: boot, run: run, log: log}
}

// session is an open store.
type session struct {
	*Store
	fetcher *fetcher
	ctx     context.Context //nolint:containedctx // it ends when the store is about to be closed
	calls   sync.WaitGroup
}

var errNotOpen = sdk.Errorf(sdk.Unavailable, "the store of images isn't open")

// OpenImages implements isolator.ImageStore.
func (s *Service) OpenImages(ctx context.Context, r isolator.OpenImagesRequest, opened func(), pulled func(time.Duration)) error {
	// Lock the folder first: a plugin that is being replaced, or whose agent was killed, may still be removing layers.
	lock := filepath.Join(r.Settings.Folder, containersFolder)
	if err := os.MkdirAll(lock, 0o700); err != nil {
		return s.fail(fmt.Errorf("make the folder for images: %w", err))
	}
	unlock, idle := tryLock(lock)
	if !idle {
		return sdk.Errorf(sdk.Unavailable, "another process still uses the images in %s", r.Settings.Folder)
	}
	defer unlock()
	var reporting sync.Mutex
	open, err := s.open(ctx, r, func(took time.Duration) {
		reporting.Lock()
		defer reporting.Unlock()
		pulled(took)
	})
	if err != nil {
		return s.fail(err)
	}
	reporting.Lock()
	s.set(open, nil)
	opened()
	reporting.Unlock()
	open.Watch(ctx)
	s.set(nil, nil)
	open.calls.Wait()
	open.Close()
	return ctx.Err()
}

func (s *Service) fail(err error) error {
	err = sdk.Errorf(sdk.FailedPrecondition, "%w", err)
	s.set(nil, err)
	return err
}

func (s *Service) set(current *session, broken error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.broken = current, broken
}

// open opens the store, and restores its record of which containers use which images.
func (s *Service) open(ctx context.Context, r isolator.OpenImagesRequest, pulled func(time.Duration)) (*session, error) {
	set := r.Settings
	f := &fetcher{run: s.run, path: set.FetchPath, instance: r.Instance, timeout: set.Timeout}
	for _, v := range set.Env {
		f.env = append(f.env, string(v))
	}
	redirects := map[string][]string{}
	for _, allowed := range set.AllowedRedirects {
		redirects[allowed.Registry] = allowed.Hosts
	}
	store, err := New(Config{
		Folder: set.Folder, Boot: s.boot, Backend: set.Backend, Fsync: set.Fsync, Headroom: set.DiskHeadroom, Keep: set.Keep,
		Pull: f.pull, Pulled: pulled, Env: f.env, Log: s.log,
		Sources: Sources{
			OSVersion: set.WindowsVersion, Registry: set.Registry, AppcPrefix: set.AppcPrefix, Mirrors: set.Mirrors, Insecure: set.InsecureRegistries,
			DockerConfig: string(set.DockerConfig), CertsDir: set.CertsDir, Redirects: redirects, Attempts: set.DownloadAttempts,
			StallTimeout: set.StallTimeout, MaxBytes: set.MaxSize, MaxFiles: set.MaxFiles, Isolated: set.Isolated,
			ClusterCAFile: set.ClusterCAFile,
		},
	})
	if err != nil {
		return nil, err
	}
	for _, held := range r.Held {
		i := &Image{Name: held.Name, Digest: held.Digest, Layers: held.Layers}
		for _, container := range held.Containers {
			store.Hold(container, i)
		}
	}
	known := make(map[string]bool, len(r.Containers))
	for _, container := range r.Containers {
		known[container] = true
	}
	return &session{Store: store, fetcher: f, ctx: ctx}, store.Recover(func(container string) bool { return known[container] })
}

// brokenError is the error that calls return after the store has failed to open.
type brokenError struct{ error }

// Unwrap returns the reason.
func (e brokenError) Unwrap() error { return e.error }

// call runs f if the store is open, one call per container at a time. Most errors from f become FailedPrecondition.
func (s *Service) call(ctx context.Context, container string, f func(context.Context, *session) error) error {
	s.mu.Lock()
	open, broken := s.current, s.broken
	if open != nil {
		open.calls.Add(1)
		defer open.calls.Done()
	}
	s.mu.Unlock()
	if broken != nil {
		return brokenError{broken}
	}
	if open == nil {
		return errNotOpen
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(open.ctx, func() { cancel(errNotOpen) })()
	err := s.containers.Do(ctx, container, 1, func() error {
		if ctx.Err() != nil { // don't run a canceled call: the agent may have released the container while the call waited
			return ctx.Err()
		}
		return f(ctx, open)
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, errNeedsDownload):
		return errNeedsDownload
	}
	return sdk.Errorf(sdk.FailedPrecondition, "%w", err)
}

// PrepareImage implements isolator.ImageStore.
func (s *Service) PrepareImage(ctx context.Context, r isolator.PrepareImageRequest, progress func(string)) (p isolator.PreparedImage, err error) {
	err = s.call(ctx, r.Container, func(ctx context.Context, open *session) (err error) {
		p, err = open.prepare(ctx, r, progress)
		return err
	})
	return p, err
}

// ReleaseImages implements isolator.ImageStore. It returns nil if the store failed to open, because the next successful open cleans up.
func (s *Service) ReleaseImages(ctx context.Context, r isolator.ReleaseImagesRequest) error {
	err := s.call(ctx, r.Container, func(_ context.Context, open *session) error { return open.Remove(r.Container) })
	if errors.As(err, &brokenError{}) {
		return nil
	}
	return err
}

// PruneImages implements isolator.ImageStore.
func (s *Service) PruneImages(ctx context.Context, r isolator.PruneImagesRequest) error {
	return s.call(ctx, "", func(_ context.Context, open *session) error { return open.Prune(r.Keep) })
}
