package launcher

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// queues holds the launcher's work queues. Each queue has a separate line per principal, so one principal can't delay
// another, no matter how many frameworks it has. A framework without a principal gets its own line. To avoid deadlock,
// never wait for a turn while holding a turn that doesn't expire.
type queues struct {
	launches, downloads, cleanup turn.Lines
	// blocked caps the threads that a principal can block in file system calls; see look. Unlike the other queues, it
	// isn't about fairness: Go kills a program that has too many threads.
	blocked turn.Lines
}

const (
	// launchesAtOnce is how many containers of one principal are launched at a time. A higher limit wouldn't help, since
	// far fewer launches saturate two cores. It would even slow them down: the runtime would have thousands of files open,
	// which each process that it starts has to close.
	launchesAtOnce = 16
	// launchTurn is the longest that a launch keeps its turn. A slower launch is only waiting for a download or a plugin,
	// so the next can begin.
	launchTurn = time.Second
	// downloadsAtOnce is how many mezzo-fetch processes one principal can run at a time, within the memory that its
	// containers requested. The principal can run one more process on memory that it borrows from the agent.
	downloadsAtOnce = 4
	// endsAtOnce is how many containers of one principal are signaled or cleaned up at a time. The limit exists because that work competes
	// with other principals' launches for plugins and kernel locks. Keep it at least as high as launchesAtOnce, or short tasks pile up.
	endsAtOnce = 16
	// endTurn is the longest that a signal or a cleanup keeps its turn. So 160 containers can end per second, even if an isolator hangs.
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
