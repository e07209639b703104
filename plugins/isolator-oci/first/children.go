//go:build linux

package first

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/plugins/internal/stopping"
)

// children starts and reaps commands. It also reaps the container's orphaned processes. It's safe for concurrent use.
type children struct {
	mu      sync.Mutex
	running map[int]*child
}

func newChildren() *children {
	all := &children{running: map[int]*child{}}
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	go func() {
		for range ended {
			all.reap()
		}
	}()
	return all
}

// start starts a command in a new session. If that fails, the reason goes to stderr, and the command ends at once.
func (all *children) start(c *child, p Program, stderr io.Writer) {
	if err := all.fork(c, p); err != nil {
		c.refuse(p, err, stderr)
	}
	Close(c.theirs...)
}

func (all *children) fork(c *child, p Program) error {
	all.mu.Lock() // the lock also guards this process's PATH variable
	defer all.mu.Unlock()
	_ = os.Unsetenv("PATH")
	for _, v := range p.Env {
		if folders, ok := strings.CutPrefix(v, "PATH="); ok {
			_ = os.Setenv("PATH", folders)
		}
	}
	path, err := exec.LookPath(p.Path)
	if err != nil {
		return err
	}
	how := &syscall.SysProcAttr{Setsid: true, Setctty: c.terminal != nil}
	if c.pid, err = syscall.ForkExec(path, p.Args, &syscall.ProcAttr{Env: p.Env, Files: c.streams[:], Sys: how}); err == nil {
		all.running[c.pid] = c
	}
	return err
}

// reap reaps the children that have exited, and reports whether any are left.
func (all *children) reap() (left bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if pid <= 0 {
			return !errors.Is(err, syscall.ECHILD)
		}
		if c := all.running[pid]; c != nil && !status.Stopped() { // wait4 also reports a traced child that has only stopped
			if delete(all.running, pid); c.visiting {
				_ = syscall.Kill(-pid, syscall.SIGKILL) // kill the rest of the command's process group
			}
			c.ended <- status
		}
	}
}

// signal sends a signal to a command's process group, unless the command has ended.
func (all *children) signal(c *child, s syscall.Signal) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.running[c.pid] == c {
		_ = syscall.Kill(-c.pid, s) // this can fail if the command has switched to another user
	}
}

// killVisits kills the commands of sessions and checks, which get no grace period.
func (all *children) killVisits() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for pid := range all.running {
		_ = syscall.Kill(-pid, syscall.SIGKILL) // this can fail if the command has switched to another user
	}
}

// remaining returns the container's orphans, and whether any process is left.
func (all *children) remaining() (orphans []int, left bool) {
	left = all.reap()
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.DeleteFunc(stopping.Children(os.Getpid()), func(pid int) bool { return all.running[pid] != nil }), left
}

// serve reads messages from the holder process. It runs each Visit, and passes all other messages to the returned channel.
func (all *children) serve(holder *Conn) <-chan Message {
	others := make(chan Message, 1)
	go func() {
		for {
			var m Message
			files, err := holder.Receive(&m, MaxMessage)
			switch {
			case err != nil:
				return
			case m.Visit != nil:
				go all.visit(*m.Visit, files, nil)
			default:
				others <- m
			}
		}
	}()
	return others
}

var errNoFiles = errors.New("the container's first process got no streams: raise RLIMIT_NOFILE, or use a runtime that passes open files")

// visit runs a command, and waits until the command has ended and its output is written. If the error argument isn't
// nil, visit doesn't run the command, and sends the error to the client instead.
func (all *children) visit(v Visit, files []Socket, failed error) {
	defer Close(files...)
	if len(files) == 0 {
		return
	}
	caller, c := &Conn{Socket: files[0]}, newChild()
	c.visiting = true
	stderr, err := c.connectVisit(v, files[1:])
	if err = errors.Join(failed, err); err != nil {
		c.finish()
		_ = caller.Send(Answer{Error: err.Error()})
		return
	}
	all.start(c, v.Program, stderr)
	_ = caller.Send(Answer{}) // if the caller is gone, Receive fails below and the command is killed
	go func() {
		for {
			var m Message
			if _, err := caller.Receive(&m, MaxMessage); err != nil {
				all.signal(c, syscall.SIGKILL)
				Close(files...) // the output may have no reader left, so writes could block
				return
			}
			if c.resize(m.Size); m.Signal != 0 {
				all.signal(c, m.Signal)
			}
		}
	}()
	status := <-c.ended
	c.finish()
	Close(files[1:]...)
	_ = caller.Send(Answer{Status: status})
}
