package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
)

// mostLayersInUse limits the layers that a principal's containers mount. Each layer of each container makes its record longer,
// and the kernel has to mount and unmount it. With several times as many layers, other tenants' containers wait for seconds.
const mostLayersInUse = 100_000

// nameBytesPerLayer is how much of an image volume's name counts as one more layer. The container's record and its checkpoint both keep the name.
const nameBytesPerLayer = 64

// claimLayers counts the layers of all of a container's images. It returns an error if the principal would have too many.
func (l *Launcher) claimLayers(c *container, root *image.Image, volumes []*image.Image) error {
	if !l.layers.setWithin(c, countLayers(root, volumes), mostLayersInUse) {
		return fmt.Errorf("the principal's containers on this agent would have more than %d layers in all; "+
			"use images with fewer layers, fewer image volumes, or other agents", mostLayersInUse)
	}
	return nil
}

// countLayers returns how many layers a container's images count as. root may be nil.
func countLayers(root *image.Image, volumes []*image.Image) (n int) {
	if root != nil {
		n = len(root.Layers)
	}
	for _, i := range volumes {
		n += len(i.Layers) + len(i.Name)/nameBytesPerLayer
	}
	return n
}
