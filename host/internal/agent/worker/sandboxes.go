// Package worker does slow work for the agent's state machine in the background, and posts the results as events. Its types
// implement the interfaces of host/internal/loop/effect. It imports the state machine, the containerizer and host/internal/auth.
package worker

import (
	"errors"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
)

// Sandboxes deletes sandboxes.
type Sandboxes struct {
	remove func(dir string) error
	post   func(agent.Event)

	mu      sync.Mutex
	waiting map[string][]string // the directories to delete, by principal
	workers map[string]int      // the number of running workers, by principal
}

// removalsAtOnce is how many sandboxes of one principal are deleted at a time. The limit is per principal because a
// task can prolong a removal indefinitely, by keeping a sandbox folder open and creating new folders below it.
const removalsAtOnce = 4

// NewSandboxes returns a worker for the sandboxes in workDir.
func NewSandboxes(workDir string, post func(agent.Event)) *Sandboxes {
	return &Sandboxes{post: post, waiting: map[string][]string{}, workers: map[string]int{}, remove: func(dir string) error {
		unlinked := launcher.UnlinkLatest(dir) // remove the link first, or it would keep empty parent folders from being deleted
		return errors.Join(unlinked, trash.Remove(workDir, dir))
	}}
}

// Remove queues a sandbox for deletion. It uses a few workers instead of a goroutine per sandbox, because a full disk
// makes all sandboxes due at once.
func (p *Sandboxes) Remove(principal, dir string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting[principal] = append(p.waiting[principal], dir)
	if p.workers[principal] < removalsAtOnce {
		p.workers[principal]++
		go p.work(principal)
	}
}

func (p *Sandboxes) work(principal string) {
	for dir, ok := p.next(principal); ok; dir, ok = p.next(principal) {
		removed := agent.SandboxRemoved{Directory: dir}
		if err := p.remove(dir); err != nil {
			removed.Err = err.Error()
		}
		p.post(removed)
	}
}

// next takes a principal's oldest sandbox from the queue. If there is none, the calling worker must end.
func (p *Sandboxes) next(principal string) (dir string, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if queue := p.waiting[principal]; len(queue) > 0 {
		p.waiting[principal] = queue[1:]
		return queue[0], true
	}
	delete(p.waiting, principal)
	if p.workers[principal]--; p.workers[principal] == 0 {
		delete(p.workers, principal)
	}
	return "", false
}
