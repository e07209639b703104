package launcher

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/telemetry/timing"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// ImageCounts holds the counters for the image metrics.
type ImageCounts struct {
	Pulls       timing.Timer // successful pulls
	Unremovable atomic.Int64 // failed attempts to remove a container's files
}

// imageRecord describes an image in a container's record. The launcher saves a placeholder before it calls the image
// store, and fills in the placeholder afterward.
type imageRecord struct {
	Name   string   `json:"name"`
	Digest string   `json:"digest"`
	Layers []string `json:"layers"`
	// InStore says that the store keeps its own record of the container. If it's false, imageUsers tells the store about the image.
	InStore bool `json:"in_store,omitempty"`
}

// openImages opens the runtime's image store, and keeps it open until the launcher is closed. It waits for the first attempt, and
// returns that attempt's error only if the settings caused it. Call openImages after all containers have been recovered or destroyed.
func (l *Launcher) openImages(ctx context.Context) error {
	if l.images == nil {
		return nil
	}
	first := make(chan error, 1)
	report := func(err error) {
		select {
		case first <- err:
		default:
		}
	}
	l.spawn(func() { l.keepImagesOpen(report) })
	select {
	case err := <-first:
		if sdk.CodeOf(err) == sdk.FailedPrecondition {
			return err
		}
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l *Launcher) keepImagesOpen(report func(error)) {
	var logged string
	for pause := (backoff.Backoff{First: firstBackoff, Last: lastBackoff}); ; {
		err := l.images.OpenImages(l.ctx, l.imageUsers(), func() { report(nil); pause.Reset(); logged = "" }, l.config.ImageCounts.Pulls.Add)
		if report(err); err != nil && sdk.CodeOf(err).Final() && err.Error() != logged {
			logged = err.Error()
			l.config.Logger.Error("store of images not opened; tasks with images will fail", "error", err)
		}
		if pause.Wait(l.ctx) != nil {
			return
		}
	}
}

// imageUsers returns the request that opens the image store. The request lists the containers that may use images.
func (l *Launcher) imageUsers() isolator.OpenImagesRequest {
	r := isolator.OpenImagesRequest{Instance: l.config.Instance, Settings: *l.config.Images}
	r.Settings.FetchPath, r.Settings.Timeout, r.Settings.Isolated = l.config.FetchPath, l.config.FetchTimeout, l.config.IsolateFetching
	for _, v := range os.Environ() {
		r.Settings.Env = append(r.Settings.Env, []byte(v))
	}
	held := map[[2]string]int{} // indexes into r.Held, by name and layers
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, c := range l.containers {
		r.Containers = append(r.Containers, id)
		record := c.recorded()
		for _, i := range append(slices.Clone(record.VolumeImages), record.Image) {
			if i == nil || i.InStore {
				continue
			}
			key := [2]string{i.Name + " " + i.Digest, strings.Join(i.Layers, " ")}
			if _, listed := held[key]; !listed {
				held[key], r.Held = len(r.Held), append(r.Held, isolator.HeldImage{Name: i.Name, Digest: i.Digest, Layers: i.Layers})
			}
			r.Held[held[key]].Containers = append(r.Held[held[key]].Containers, id)
		}
	}
	return r
}

// callImages calls the image store, and retries temporary errors. A single call has no timeout, but callImages gives up
// once the store has been unavailable for LaunchTimeout.
func (l *Launcher) callImages(ctx context.Context, f func() error) error {
	var end time.Time
	for pause := (backoff.Backoff{First: firstBackoff, Last: lastBackoff}); ; {
		began := time.Now()
		err := f()
		if err == nil || sdk.CodeOf(err).Final() {
			return err
		}
		if patience := l.config.LaunchTimeout; end.IsZero() || time.Since(began) > patience {
			end = time.Now().Add(patience)
		}
		if time.Now().After(end) {
			return fmt.Errorf("the store of images is not available: %w", err)
		}
		if pause.Wait(ctx) != nil {
			return context.Cause(ctx)
		}
	}
}

// releaseImages removes what the container has written to its images.
func (l *Launcher) releaseImages(c *container) error {
	if r := c.recorded(); l.images == nil || r.Image == nil && len(r.VolumeImages) == 0 {
		return nil
	}
	c.readers.Wait()
	err := l.blocked.Do(l.ctx, c.tenant, blockedAtOnce, func() error { // each removal keeps one of the plugin's threads busy
		return l.images.ReleaseImages(l.ctx, isolator.ReleaseImagesRequest{Container: c.id})
	})
	if err != nil {
		l.config.ImageCounts.Unremovable.Add(1)
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Image, c.record.VolumeImages = nil, nil // otherwise, a restarted plugin would be told that the images are in use
	return nil
}

// PruneImages removes the images that no container uses, except those in the keep list. It returns false if the agent
// doesn't support images.
func (l *Launcher) PruneImages(keep []string) (able bool, err error) {
	if l.images == nil {
		return false, nil
	}
	return true, l.callImages(l.ctx, func() error { return l.images.PruneImages(l.ctx, isolator.PruneImagesRequest{Keep: keep}) })
}
