package master

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Offer is an outstanding offer of one agent's resources to a framework, for one of its roles. It never changes.
type Offer struct {
	ID        string
	Framework string
	Agent     string
	Role      string
	// Resources are allocated to Role.
	Resources resource.Resources
	// Made is when the offer was made, in Unix milliseconds.
	Made int64

	// since is the same on the monotonic clock.
	since time.Duration
	// accepted is set if the offer holds what is left between the steps of an ACCEPT.
	accepted bool
	// watched is set if the offer could put its principal over a cap; see Master.hoards.
	watched bool
}
