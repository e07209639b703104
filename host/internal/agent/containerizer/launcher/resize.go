package launcher

import (
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A tenant's own server can delay the launch of an executor for hours. The resources of tasks that are killed meanwhile go to others. So
// Update can change the size of a launch until its downloads are done.

// launchSize is the size of a container that is being launched. It's guarded by the container's mu.
type launchSize struct {
	open      bool // Update may still change it
	resources resource.Resources
	limits    map[string]resource.Limit
	changed   func(resource.Resources) // tells the current download, if it isn't nil
}

// resizeLaunch changes the size that the container will start with. It returns false if it's too late for that.
func (c *container) resizeLaunch(r resource.Resources, limits map[string]resource.Limit) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.size.open || c.phase != launching {
		return false
	}
	c.size.resources, c.size.limits = r, limits
	if c.size.changed != nil {
		c.size.changed(r)
	}
	return true
}

// fixSize puts the latest size into the container's spec, for the remaining stages. From now on, Update waits until the container has started.
func fixSize(_ context.Context, c *container, _ *merged) error {
	c.mu.Lock()
	c.spec.Resources, c.spec.Limits, c.size = c.size.resources, c.size.limits, launchSize{}
	c.mu.Unlock()
	return nil
}
