package agent

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// checkImageVolume returns an error if the agent can't mount an image as a volume. paths are those of the volumes before it.
func checkImageVolume(v *mesos.Volume, paths map[string]bool) error {
	at := v.GetContainerPath()
	path := filepath.Clean(at)
	switch {
	case v.Mode == nil:
		return fmt.Errorf("the volume at %q has no mode", at)
	case path == "." || strings.Contains(path, "\x00") || !filepath.IsAbs(path) && !filepath.IsLocal(path):
		return fmt.Errorf("an image can't be mounted at container_path %q: use an absolute path, or one in the sandbox", at)
	case paths[path]:
		return fmt.Errorf("two volumes have the container_path %q", at)
	case v.Source != nil || v.HostPath != nil:
		return fmt.Errorf("the volume at %q has an image and another source", at)
	}
	if err := checkImage(containerOf(v.Image)); err != nil {
		return fmt.Errorf("the volume at %q: %w", at, err)
	}
	paths[path] = true
	return nil
}

func imageVolumes(all []*mesos.Volume) []containerizer.ImageVolume {
	var out []containerizer.ImageVolume
	for _, v := range all {
		if v.Image != nil {
			out = append(out, containerizer.ImageVolume{
				Image: *image(containerOf(v.Image)), Path: filepath.Clean(v.GetContainerPath()), ReadOnly: v.GetMode() == mesos.Volume_RO,
			})
		}
	}
	return out
}

// containerOf returns a container that has the image.
func containerOf(i *mesos.Image) *mesos.ContainerInfo {
	return &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: &mesos.ContainerInfo_MesosInfo{Image: i}}
}
