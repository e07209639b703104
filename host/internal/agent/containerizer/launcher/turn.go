package launcher

import (
	"cmp"
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

// turns bounds how much is done at a time for each principal, so that none keeps the others waiting, however many frameworks it has. Frameworks
// without a principal each count for themselves. The zero value is ready.
type turns struct{ lines turn.Lines }

// take waits for one of the turns of the container's principal, who has atOnce of them. The caller calls done when it's over.
func (t *turns) take(ctx context.Context, s *containerizer.Spec, atOnce int) (done func(), err error) {
	return t.lines.Take(ctx, cmp.Or(s.Principal, s.Framework), atOnce)
}

const (
	// launchesAtOnce is how many containers of one principal are launched at a time. Two cores are busy with far fewer. More only make
	// each other slower: the agent then has thousands of files open, and every process that it starts has to close them.
	launchesAtOnce = 16
	// launchTurn is how long a launch keeps its turn. A launch that takes longer is waiting for a download or a plugin.
	launchTurn = time.Second
	// endsAtOnce is how many containers of one principal exit or are cleaned up at a time. Another principal's launch has to wait behind them many
	// times, in the plugins and for the kernel's locks. If it were lower than launchesAtOnce, short tasks would pile up.
	endsAtOnce = 16
	// endTurn is how long an exit or a clean-up keeps its turn. So even if an isolator hangs, 160 ended containers are reported per second.
	endTurn = 100 * time.Millisecond
	// releaseTurn is how long a container keeps its turn to unmount volumes. Volume plugins take much longer than isolators.
	releaseTurn = time.Second
)

// takeTurn waits until the container may be launched. The caller calls done when that's over.
func (l *Launcher) takeTurn(c *container) (done func(), err error) {
	return l.launching.takeBriefly(c.ctx, c, launchesAtOnce, launchTurn)
}

// takeEndTurn waits until the container may exit or be cleaned up, or the launcher is closed. The caller calls done when that's over.
func (l *Launcher) takeEndTurn(c *container) (done func()) {
	done, _ = l.ending.takeBriefly(l.ctx, c, endsAtOnce, endTurn)
	return done
}

const (
	// pluginCallsAtOnce is how many containers of one principal a plugin starts at a time. Signals and clean-ups each have the same limit.
	// These calls may run programs outside the task's cgroups, which take CPU time from other tenants' containers and from the plugin itself.
	pluginCallsAtOnce = 4
	// pluginStartTurn and pluginEndTurn are how long a container keeps such a turn. With shorter turns, slow calls would pile up.
	pluginStartTurn, pluginEndTurn = 10 * time.Second, time.Second
	// pluginSignalPause is the shortest turn for a signal, unless the container ends. It's short because the others' grace periods are running.
	pluginSignalPause = 25 * time.Millisecond
)

// takePluginStartTurn waits until a plugin may start the container, if one has claimed it. Tenants don't share agents on Windows, where a start
// can take minutes.
func (l *Launcher) takePluginStartTurn(c *container, plan *merged) (done func(), err error) {
	if plan.launcher == "" || onWindows {
		return func() {}, nil
	}
	defer c.wait("")
	c.wait("the principal's other launches")
	return l.creating.takeBriefly(c.ctx, c, pluginCallsAtOnce, pluginStartTurn)
}

// takePluginEndTurn waits until the plugin that started the container may signal it or clean it up, or ctx ends. Signals and clean-ups
// have separate turns, so that slow clean-ups don't use up other containers' grace periods.
func (t *turns) takePluginEndTurn(ctx context.Context, c *container) (done func()) {
	if c.recorded().Launcher == "" || onWindows {
		return func() {}
	}
	done, _ = t.takeBriefly(ctx, c, pluginCallsAtOnce, pluginEndTurn)
	return done
}

// takeReportTurn waits until the container's end may be reported, or the launcher is closed. The turn lasts until the agent dismisses the
// container. The agent handles events in order, so otherwise everybody would wait behind the ends of thousands of containers.
func (l *Launcher) takeReportTurn(c *container) {
	done, _ := l.reporting.takeBriefly(l.ctx, c, endsAtOnce, endTurn)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.endReportTurn = done; c.dismissed {
		done()
	}
}

// takeExitTurn waits until the container's command has ended or the container is destroyed. Then it waits for a turn, and lets mezzo-init
// exit or kills it. The caller calls done when mezzo-init is gone. A container without a start socket, such as a recovered one, needs no turn.
func (l *Launcher) takeExitTurn(c *container) (done func()) {
	socket := c.startSocket
	if socket == nil {
		return func() {}
	}
	defer c.allowExit()
	defer context.AfterFunc(c.ctx, func() { _ = socket.SetReadDeadline(time.Unix(1, 0)) })()
	_, _ = socket.Read(make([]byte, 1)) // ReplyEnded, or an error if mezzo-init is gone
	return l.takeEndTurn(c)
}

// takeBriefly is like take, but the turn ends after patience at the latest. It also works for recovered containers, and done
// is never nil.
func (t *turns) takeBriefly(ctx context.Context, c *container, atOnce int, patience time.Duration) (done func(), err error) {
	return t.lines.TakeBriefly(ctx, c.record.tenant(), atOnce, patience)
}

// largeAtOnce is how many launches of one principal may have images or referenced secrets in memory. Nobody is charged for images
// or short secrets, and the principal's own server can keep a launch waiting for a long time.
const largeAtOnce = 32

// takeRoom waits until the container's launch may load its images and secrets. The caller calls done when the launch is over.
func (l *Launcher) takeRoom(c *container) (done func(), err error) {
	s := &c.spec
	images := s.Image != nil || len(s.ImageVolumes) > 0
	if !images && len(references(s)) == 0 {
		return func() {}, nil
	}
	defer c.wait("")
	if images { // otherwise, the principal could end containers faster than their files are removed
		c.wait("the cleanup of the principal's ended containers")
		leave, err := l.removing.take(c.ctx, s, removalsAtOnce)
		if err != nil {
			return nil, err
		}
		leave()
	}
	c.wait("the principal's other launches")
	return l.holding.take(c.ctx, s, largeAtOnce)
}

// downloadedAtOnce is how many launches of one principal may have downloads in their sandboxes. No disk quota counts those yet, and the agent
// can't delete them to make room. A tenant can stall a launch for a long time, during or after its downloads.
const downloadedAtOnce = 32

// takeDisk waits until the container's launch may download its URIs. The caller calls done when the launch is over.
func (l *Launcher) takeDisk(c *container) (done func(), err error) {
	if len(c.spec.URIs) == 0 {
		return func() {}, nil
	}
	defer c.wait("")
	c.wait("the principal's other launches with URIs")
	return l.storing.take(c.ctx, &c.spec, downloadedAtOnce)
}
