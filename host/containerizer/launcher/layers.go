package launcher

import (
	"fmt"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/containerizer/image"
)

// mostLayersInUse limits the layers that a principal's containers mount. For each container, a layer takes about 400 bytes of the agent's
// memory, and the kernel has to mount and unmount it. With several times this many, that delays other tenants' containers by seconds.
const mostLayersInUse = 100_000

// layersInUse counts the layers of containers' images. The zero value is ready for use.
type layersInUse struct {
	mu          sync.Mutex
	byContainer map[*container]int
	byTenant    map[string]int
}

// add counts more images for a container. If limited is set, it returns an error instead of exceeding the principal's limit.
func (u *layersInUse) add(c *container, limited bool, images ...*image.Image) error {
	n, tenant := 0, c.record.tenant()
	for _, i := range images {
		n += len(i.Layers)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if limited && u.byTenant[tenant]+n > mostLayersInUse {
		return fmt.Errorf("the principal's containers on this agent would have more than %d layers in all; use images with fewer layers, or other agents",
			mostLayersInUse)
	}
	if u.byTenant == nil {
		u.byContainer, u.byTenant = map[*container]int{}, map[string]int{}
	}
	u.byContainer[c] += n
	u.byTenant[tenant] += n
	return nil
}

// remove stops counting a container's images. It's idempotent.
func (u *layersInUse) remove(c *container) {
	u.mu.Lock()
	defer u.mu.Unlock()
	tenant := c.record.tenant()
	if left := u.byTenant[tenant] - u.byContainer[c]; left > 0 {
		u.byTenant[tenant] = left
	} else {
		delete(u.byTenant, tenant)
	}
	delete(u.byContainer, c)
}
