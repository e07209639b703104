package containerizer

import (
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/hook"
)

// SecretReference names a secret in a store. The containerizer looks it up when it launches the container.
type SecretReference struct{ Name, Key string }

// Hooks are the site's hook plugins.
type Hooks interface {
	// DecorateContainer replaces a container's labels and environment. It waits for plugins that are down until ctx ends.
	DecorateContainer(ctx context.Context, s *Spec) error
	// ContainerEnded tells the plugins that are up about a container's end.
	ContainerEnded(ctx context.Context, r hook.ContainerEndedRequest) error
}
