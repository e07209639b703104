package launcher

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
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
	// cleanUpsAtOnce is how many containers of one principal the isolators, or the volume plugins, clean up at a time. Other principals'
	// launches wait behind those calls, in the plugins and in the kernel.
	cleanUpsAtOnce = 16
	// turnPatience is how long a launch or a clean-up keeps its turn. One that takes longer is waiting, for a download, a plugin or a
	// process that won't end.
	turnPatience = time.Second
)

// takeTurn waits until the container may be launched. The caller calls done when that's over.
func (l *Launcher) takeTurn(c *container) (done func(), err error) {
	return l.launching.takeBriefly(c.ctx, c, launchesAtOnce)
}

// takeCleanUpTurn waits until the isolators may clean up the container. The caller calls done when that's over. If no turn comes well before
// isolatorPatience, it goes ahead without one. Otherwise, the container's GPUs and ports would be offered while isolators still hold them.
func (l *Launcher) takeCleanUpTurn(c *container) (done func()) {
	ctx, stop := context.WithTimeout(l.ctx, isolatorPatience-turnPatience)
	defer stop()
	done, err := l.cleaning.takeBriefly(ctx, c, cleanUpsAtOnce)
	if err != nil {
		return func() {}
	}
	return done
}

// takeBriefly is like take, but the turn ends after turnPatience at the latest. It also works for recovered containers.
func (t *turns) takeBriefly(ctx context.Context, c *container, atOnce int) (done func(), err error) {
	leave, err := t.lines.Take(ctx, cmp.Or(c.record.Principal, c.record.Framework), atOnce)
	if err != nil {
		return nil, err
	}
	leave = sync.OnceFunc(leave)
	late := time.AfterFunc(turnPatience, leave)
	return func() { late.Stop(); leave() }, nil
}

// largeAtOnce is how many launches of one principal may have images or referenced secrets in memory. Those can take over 2 MiB
// that nobody is charged for, and the principal's own server can keep a launch waiting for a long time.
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
