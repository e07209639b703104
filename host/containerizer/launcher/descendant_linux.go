package launcher

import (
	"sync"
	"syscall"
	"time"
)

// scanning lets one goroutine at a time read the machine's process table. When many containers are slow to end, most are gone by
// their turn.
var scanning sync.Mutex

// ensureEnd keeps killing the descendants of a killed mezzo-init until it ends. The kernel kills them only after mezzo-init
// has closed its files, and a task can block that forever: splice keeps a pipe locked while it waits.
func (p *osProcess) ensureEnd() { p.ensuring.Do(p.sweepLater) }

func (p *osProcess) sweepLater() {
	time.AfterFunc(initPatience, func() {
		scanning.Lock()
		defer scanning.Unlock()
		if !p.ended() {
			children, _ := processTree() // without it, there is nothing to do
			p.killDescendants(children)
			p.sweepLater()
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
