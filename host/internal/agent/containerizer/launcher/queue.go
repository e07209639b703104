package launcher

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// queues limits how much of each kind of work runs at once. Every principal has its own slots in each queue, so one principal
// can't delay another, no matter how many frameworks it has. A framework without a principal gets its own slots. To avoid
// deadlock, never wait for a slot while holding another slot, unless the held slot has a time limit.
type queues struct {
	launches, downloads, cleanup turn.Lines
	// blocked limits how many threads a principal can block in file system calls (see queues.look). Unlike the other
	// queues, it isn't there for fairness. It's needed because Go kills a program that has too many threads.
	blocked turn.Lines
	// syncs lets only one thread at a time wait for images to reach the disk, for the same reason.
	syncs turn.Lines
}

const (
	// launchesAtOnce is how many containers of one principal are launched at a time. A higher limit wouldn't help,
	// because far fewer launches already saturate two cores. It would even slow launches down, because the runtime
	// would have thousands of open files, and each child process has to close them all.
	launchesAtOnce = 16
	// launchTurn is how long a launch can count against launchesAtOnce. If a launch takes longer, it's only waiting for a
	// download or a plugin, so the next launch can begin.
	launchTurn = time.Second
	// downloadsAtOnce is how many mezzo-fetch processes one principal can run at a time, using its containers' own
	// memory. The principal can also run one more process that borrows memory from the agent.
	downloadsAtOnce = 4
	// endsAtOnce is how many containers of one principal are signaled or cleaned up at a time. The limit exists because that work competes
	// with other principals' launches for plugins and kernel locks. Keep it at least as high as launchesAtOnce, or short tasks pile up.
	endsAtOnce = 16
	// endTurn is how long signaling or cleaning up a container can count against endsAtOnce. Together, the two values let
	// 160 containers end per second, even if an isolator hangs.
	endTurn       = 100 * time.Millisecond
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

// look calls f, but stops waiting for it when ctx ends. Use it for calls on a file system that a container controls,
// because the file system may hang, or a task may keep a folder locked.
func (q *queues) look(ctx context.Context, c *container, f func() error) error {
	return q.blocked.Await(ctx, c.tenant, blockedAtOnce, f)
}
