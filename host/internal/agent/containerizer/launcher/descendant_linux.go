package launcher

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// A container's other processes are killed only after its first one has closed its files. They can block that forever, and keep running:
// splice keeps a pipe locked while it waits. So if the first process survives SIGKILL, the agent goes after the others.

// scanning lets one goroutine at a time read the machine's process table. When many containers are slow to end, most are gone by
// their turn.
var scanning sync.Mutex

// ensureEnd is for a mezzo-init without a control socket. Such a container has no sessions.
func (p *osProcess) ensureEnd() { p.sweep(func() {}) }

// ensureEnd keeps killing the other processes of a killed container until its mezzo-init ends.
func (p *controlled) ensureEnd() { p.sweep(func() { p.launcher.killStrays(p.c, p.osProcess) }) }

// ensureEnd keeps killing the other processes of a killed guest until its command ends.
func (p *guestProcess) ensureEnd() {
	if p.command == nil {
		return
	}
	p.command.sweep(func() {
		p.launcher.killStrays(p.c, p.command)
		_ = p.launcher.own.request(p.c.root(), initproto.SweepRequest(p.c.id)) // an older host doesn't know it
	})
}

// sweep keeps killing the descendants of p, and calling more, until p ends.
func (p *osProcess) sweep(more func()) { p.ensuring.Do(func() { p.sweepAfter(initPatience, more) }) }

// longestSweepPause is long because another executor can keep hundreds of containers from ending. Sweeps don't help then, and each one takes
// CPU time that nobody is charged for.
const longestSweepPause = 5 * time.Minute

func (p *osProcess) sweepAfter(pause time.Duration, more func()) {
	time.AfterFunc(pause, func() {
		scanning.Lock()
		ended := p.ended()
		if !ended {
			children, _ := processTree() // without it, there is nothing to do
			p.killDescendants(children)
		}
		if scanning.Unlock(); !ended {
			more()
			p.sweepAfter(min(2*pause, longestSweepPause), more)
		}
	})
}

// killDescendants kills the descendants of p in a processTree. It may miss those that are just starting.
func (p *osProcess) killDescendants(children map[int][]int) {
	for _, pid := range children[p.pid] {
		if child, _ := p.findChild(pid); child != nil {
			child.killDescendants(children)
			_ = child.signal(syscall.SIGKILL) // the next round tries again
			child.close()
		}
	}
}

// killStrays kills what doesn't descend from a container's first process: nested containers, and whatever sessions and checks have left in its
// pid namespace.
func (l *Launcher) killStrays(c *container, first *osProcess) {
	for _, child := range l.childrenOf(c) {
		child.kill()
	}
	// A container that can trace could take over the process that enters it. It has no sessions or checks, for the same reason.
	if h := c.recorded().Heritage; h.Sandbox == "" || h.Traces {
		return
	}
	if err := l.emptyNamespace(first); err != nil && !isGone(err) && l.ctx.Err() == nil {
		l.log(c).Warn("could not kill the remaining processes of a container", "error", err)
	}
}

// emptyNamespace kills all other processes in the pid namespace of first. It does nothing unless that's process 1 there.
func (l *Launcher) emptyNamespace(first *osProcess) error {
	folder := fmt.Sprint("/proc/", first.pid)
	status, err := os.ReadFile(folder + "/status")
	if err != nil || !bytes.Contains(status, []byte("\t1\nNSpgid:")) { // the end of the line NSpid
		return err
	}
	namespace, err := openUnpolled(folder+"/ns/pid", os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // only read
	if first.ended() {      // another process may have the number by now
		return nil
	}
	null, err := openNull() // not l.null, because Close doesn't wait for sweeps
	if err != nil {
		return err
	}
	defer null.Close() //nolint:errcheck // mezzo-init has its copy
	files := []uintptr{namespace.Fd(), null.Fd(), null.Fd()}
	p, err := forkProcess(l.config.InitPath, []string{initName, initproto.SweepArg}, initEnv, files, 0, "")
	if err != nil {
		return err
	}
	defer p.close()
	return p.wait(l.ctx)
}
