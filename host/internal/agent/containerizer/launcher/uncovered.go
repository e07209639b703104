package launcher

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

// maxUncovered limits the total bytes of VOLUME paths in a task's status. An image can declare any number of paths.
const maxUncovered = 8 << 10

var errUncovered = errors.New("the image declares VOLUME paths for which the task has no volumes")

// findUncovered records which of the image's VOLUME paths have no mount, if the task has ImageVolumesLabel. If the label's
// value is RefuseImageVolumes, an unmounted path can fail the launch. Call findUncovered before any volume is created.
func (l *Launcher) findUncovered(_ context.Context, c *container, plan *merged) error {
	wish, asked := c.spec.Labels[jobproto.ImageVolumesLabel]
	if !asked || onWindows {
		return nil
	}
	var paths []string
	room := maxUncovered
	for _, path := range plan.imageFolders {
		if path != "/" && len(path) <= room && !isCovered(&c.spec, path) && !slices.Contains(paths, path) {
			paths = append(paths, path)
			room -= len(path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	list, _ := json.Marshal(paths) // strings always marshal
	c.mu.Lock()
	c.record.Uncovered = string(list)
	c.mu.Unlock()
	hasLocal := func(p *volumePlugin) bool { return slices.Contains(p.Drivers(), localDriver) }
	if wish == jobproto.RefuseImageVolumes && slices.ContainsFunc(l.volumes.plugins, hasLocal) {
		return fmt.Errorf("%w: %.1000s", errUncovered, list)
	}
	return nil
}

// isCovered reports whether path is one of the container's mount points, or lies inside a driver's volume.
func isCovered(s *containerizer.Spec, path string) bool {
	return slices.ContainsFunc(s.Volumes, func(v containerizer.Volume) bool { return within(path, v.Path) }) ||
		slices.ContainsFunc(s.LocalVolumes, func(v containerizer.LocalVolume) bool { return v.Path == path }) ||
		slices.ContainsFunc(s.ImageVolumes, func(v containerizer.ImageVolume) bool { return v.Path == path })
}
