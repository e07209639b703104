package launcher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

const imageSyncTimeout = 10 * time.Second

var errPulled = errors.New("its task only pulls the image")

// pullOnly ends the launch of a task with pullonly.Label as soon as the agent has the image.
func (l *Launcher) pullOnly(ctx context.Context, c *container, plan *merged) error {
	if c.spec.Labels[pullonly.Label] != "true" {
		return nil
	}
	if err := l.prepareImage(ctx, c, plan); err != nil {
		return err
	}
	if i := c.spec.Image; i == nil || !i.LookUp {
		l.awaitImagesOnDisk(ctx)
	}
	return errPulled
}

// awaitImagesOnDisk waits for the kernel to write out the images. Until then, every fsync on that disk is slow. If the framework
// replaced an instance during that time, its service would be down for longer. An error or a timeout only causes that same delay.
func (l *Launcher) awaitImagesOnDisk(ctx context.Context) {
	if l.images == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, imageSyncTimeout)
	defer cancel()
	_ = l.syncs.Await(ctx, "", 1, func() error { return kernel.SyncFileSystem(l.config.Images.Folder) })
}

// markPullFailure adds the prefix pullonly.Failed to any launch error of a pull-only task. That includes a missing registry secret.
func markPullFailure(c *container, err error) error {
	if err == nil || c.spec.Labels[pullonly.Label] != "true" || errors.Is(err, errPulled) {
		return err
	}
	return fmt.Errorf("%s%w", pullonly.Failed, err)
}
