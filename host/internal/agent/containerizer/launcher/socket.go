package launcher

import (
	"context"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// prepareSocket lets an executor with an image reach the agent's socket. It mounts the folder, because the next agent makes a new
// socket.
func prepareSocket(_ context.Context, c *container, plan *merged) error {
	if c.spec.Socket != "" && len(plan.RootFS) > 0 {
		folder := filepath.Dir(c.spec.Socket)
		plan.Mounts = append(plan.Mounts, isolator.Mount{
			Type: "bind", Source: folder, Destination: folder, Options: []string{"bind", "ro", "nosuid", "nodev", "noexec"},
		})
	}
	return nil
}
