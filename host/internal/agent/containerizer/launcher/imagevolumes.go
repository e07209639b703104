package launcher

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
)

// mostVolumeLayers limits the layers of all image volumes of a container. Each takes memory for as long as the container runs.
const mostVolumeLayers = 500

// prepareImageVolumes adds the images that the container mounts as volumes.
func (l *Launcher) prepareImageVolumes(ctx context.Context, c *container, plan *merged) error {
	if len(c.spec.ImageVolumes) == 0 {
		return nil
	}
	if l.images == nil || onWindows {
		return errors.New("mount images: that needs an agent that runs as root on Linux, with the linux launcher")
	}
	var all []*image.Image
	layers := 0
	for _, v := range c.spec.ImageVolumes {
		// Decoding a hundred large configurations for each launch would starve the rest of the agent.
		found, err := l.findImage(ctx, c, &v.Image, true, plan.stderr)
		if err != nil {
			return err
		}
		if layers += len(found.Layers); layers > mostVolumeLayers {
			return fmt.Errorf("mount image %q at %s: the task's image volumes have more than %d layers in all", v.Image.Name, v.Path, mostVolumeLayers)
		}
		all = append(all, found.Brief())
	}
	c.mu.Lock()
	c.record.VolumeImages = all
	c.mu.Unlock()
	if err := l.save(c); err != nil {
		return err
	}
	for i, v := range c.spec.ImageVolumes {
		m, err := l.mountImage(ctx, c, v.Path, all[i])
		if err != nil {
			return fmt.Errorf("mount image %q at %s: %w", v.Image.Name, v.Path, err)
		}
		m.Options = append([]string{"nosuid"}, m.Options...)
		if v.ReadOnly {
			m.Options = append(m.Options, "ro")
		}
		plan.volumes = append(plan.volumes, m)
	}
	return nil
}
