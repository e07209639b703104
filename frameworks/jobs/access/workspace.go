package access

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
)

// IdleTimeout returns how long the team's workspaces may be idle. 0 means forever.
func IdleTimeout(t *Team) time.Duration { return scheduler.IdleTimeout(t.team) }
