package launcher

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// queues holds the launcher's work queues. Each queue has a separate line per principal, so no principal can delay the
// others, no matter how many frameworks it has. A framework without a principal gets its own line. To avoid deadlock,
// never wait for a turn while holding a turn that doesn't expire.
type queues struct {
	launches, downloads, cleanup turn.Lines
	// blocked isn't for fairness. It caps the threads that a principal can block in file system calls, because Go kills
	// a program that has too many threads; see look.
	blocked turn.Lines
}

const (
	// launchesAtOnce is how many containers of one principal are launched at a time. Far fewer already saturate two
	// cores. More would only slow each other down: the runtime then has thousands of files open, and every process that
	// it starts has to close them.
	launchesAtOnce = 16
	// launchTurn is how long a launch keeps its turn. A launch that takes longer is waiting for a download or a plugin.
	launchTurn = time.Second
	// downloadsAtOnce is how many mezzo-fetch processes one principal can run using its containers' requested memory.
	// One additional process can borrow the agent's memory.
	downloadsAtOnce = 4
	// endsAtOnce is how many containers of one principal are signaled or cleaned up at a time. Other principals' launches contend
	// with that work, in the plugins and for kernel locks. If the limit were lower than launchesAtOnce, short tasks would pile up.
	endsAtOnce = 16
	// endTurn is how long a signal or a cleanup keeps its turn. Even if an isolator hangs, 160 containers can then end per second.
	endTurn = 100 * time.Millisecond
	// blockedAtOnce is how many threads one principal can block.
	blockedAtOnce = 16
)

// takeLaunchTurn waits until the container may be launched. Call done after the launch.
func (q *queues) takeLaunchTurn(c *container) (done func(), err error) {
	return q.launches.TakeBriefly(c.ctx, c.tenant, launchesAtOnce, launchTurn)
}

// takeDownloadTurn waits until mezzo-fetch may run for a container. borrows is set if the container's memory doesn't cover the fetch.
func (q *queues) takeDownloadTurn(ctx context.Context, c *container, borrows bool) (done func(), err error) {
	if borrows {
		return q.downloads.Take(ctx, "borrowing "+c.tenant, 1)
	}
	return q.downloads.Take(ctx, "own "+c.tenant, downloadsAtOnce)
}

// takeEndTurn waits until the container may be signaled or cleaned up, or ctx ends. Call done afterward.
func (q *queues) takeEndTurn(ctx context.Context, c *container) (done func()) {
	done, _ = q.cleanup.TakeBriefly(ctx, c.tenant, endsAtOnce, endTurn)
	return done
}

// look calls f, which may block on a file system that a container controls. look returns when ctx ends, even if the
// file system hangs or a task keeps a folder locked.
func (q *queues) look(ctx context.Context, c *container, f func() error) error {
	return q.blocked.Await(ctx, c.tenant, blockedAtOnce, f)
}
