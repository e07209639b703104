package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/containerizer/image"
)

// mostLayersInUse limits the layers that a principal's containers mount. Each layer of each container takes about 400 bytes of the agent's
// memory, and the kernel has to mount and unmount it. With several times as many layers, other tenants' containers wait for seconds.
const mostLayersInUse = 100_000

// claimLayers counts the layers of all of a container's images. It returns an error if the principal would have too many.
func (l *Launcher) claimLayers(c *container, root *image.Image, volumes []*image.Image) error {
	if !l.layers.setWithin(c, countLayers(root, volumes), mostLayersInUse) {
		return fmt.Errorf("the principal's containers on this agent would have more than %d layers in all; use images with fewer layers, or other agents",
			mostLayersInUse)
	}
	return nil
}

// countLayers returns the number of layers in a container's images. root may be nil.
func countLayers(root *image.Image, volumes []*image.Image) (n int) {
	if root != nil {
		n = len(root.Layers)
	}
	for _, i := range volumes {
		n += len(i.Layers)
	}
	return n
}
