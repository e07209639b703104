//go:build linux

package linux

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// The kernel kills a container's other processes only after the first process has closed its files. But closing a pipe
// can block forever if another process holds the pipe's lock while waiting in splice. So if the first process survives
// SIGKILL, the runtime kills the other processes itself.

// scanning lets only one goroutine at a time read the machine's process table. That saves work when many containers are
// slow to end: most of them are gone by the time their goroutine gets the lock, and need no scan.
var scanning sync.Mutex

// longestSweepPause is the maximum time between sweeps. One executor can block hundreds of other containers from ending, and
// sweeping them doesn't help. The pause is long so that those sweeps don't waste CPU time, which isn't charged to any container.
const longestSweepPause = 5 * time.Minute

// Sweep is called after a container's first process is sent SIGKILL. Until that process ends, Sweep keeps killing the
// container's other processes in the background.
func (s *system) Sweep(c *initclient.Container, first *proc.Process) {
	s.sweepAfter(initclient.Patience, c, first)
}

func (s *system) sweepAfter(pause time.Duration, c *initclient.Container, first *proc.Process) {
	time.AfterFunc(pause, func() {
		scanning.Lock()
		ended := first.Ended()
		if !ended {
			children, _ := proc.Tree() // on error, there's nothing to kill
			first.KillDescendants(children)
		}
		if scanning.Unlock(); !ended {
			s.killStrays(c, first)
			s.sweepAfter(min(2*pause, longestSweepPause), c, first)
		}
	})
}

// killStrays kills the processes that don't descend from a container's first process: nested containers, and whatever
// sessions and checks have left in the container's pid namespace.
func (s *system) killStrays(c *initclient.Container, first *proc.Process) {
	for _, child := range s.runtime.Children(c) {
		child.Kill()
	}
	// Don't enter a container that can use ptrace, because it could take over our process. Such a container has no
	// sessions or checks to clean up after anyway.
	if c.Heritage.Sandbox != "" && !c.Heritage.Traces {
		if err := s.emptyNamespace(first); err != nil && !proc.IsGone(err) {
			s.runtime.Log.Warn("could not kill the remaining processes of a container", "container", c.ID, "error", err)
		}
	}
	if c.Guest {
		_ = c.Root().Ask(context.Background(), initproto.SweepRequest(c.ID)) // fails if the root container runs an older mezzo-init
	}
}

// emptyNamespace kills all other processes in the given process's PID namespace. It does nothing unless that process is PID 1 there.
func (s *system) emptyNamespace(first *proc.Process) error {
	folder := fmt.Sprint("/proc/", first.PID)
	status, err := os.ReadFile(folder + "/status")
	if err != nil || !bytes.Contains(status, []byte("\t1\nNSpgid:")) { // PID 1's NSpid line, which precedes NSpgid, ends in 1
		return err
	}
	namespace, err := proc.OpenUnpolled(folder+"/ns/pid", os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // the file wasn't written to
	if first.Ended() {      // if it has ended, its pid may have been reused, and this could be another process's namespace
		return nil
	}
	null, err := s.runtime.OpenNull()
	if err != nil {
		return err
	}
	defer null.Close() //nolint:errcheck // mezzo-init has its own copy of the descriptor
	files := []uintptr{namespace.Fd(), null.Fd(), null.Fd()}
	p, err := proc.Fork(s.runtime.InitPath, []string{initclient.InitName, initproto.SweepArg}, initclient.InitEnv, files, 0, "")
	if err != nil {
		return err
	}
	defer p.Close()
	return p.Wait(context.Background())
}
