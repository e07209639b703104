package main

import (
	"os"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/plugins/internal/stopping"
)

// others returns the children of this process, except those that are the commands of nested containers (guests).
func (all *guests) others() []int {
	children := stopping.Children(os.Getpid())
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.DeleteFunc(children, func(pid int) bool { return all.all[pid] != nil })
}

// stop starts a guest's grace period. It does nothing if the guest's command has ended.
func (all *guests) stop(request initproto.Stopping) {
	others := all.others()
	all.mu.Lock() // so that the guest's namespace stays open
	defer all.mu.Unlock()
	for pid, g := range all.all {
		if g.id == request.Guest {
			g.grace.begin(request, pid, g.mounts < 0, func() []int { return g.among(others) })
		}
	}
}

func (all *guests) cut(id string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if g := all.ending[id]; g != nil {
		g.grace.cut()
	}
}

// among filters a list of processes, keeping those in the guest's mount namespace.
func (g *guest) among(processes []int) []int {
	var own unix.Stat_t
	if unix.Fstat(g.mounts, &own) != nil {
		return nil
	}
	return slices.DeleteFunc(processes, func(pid int) bool { return mountsInode(strconv.Itoa(pid)) != own.Ino })
}

// remaining returns a function that lists the processes left behind by a nested container's command. The first time that
// function finds any, it writes initproto.Reaped to the status file, so that the agent waits for those processes.
func (all *guests) remaining(g *guest) func() ([]int, bool) {
	tell := sync.OnceFunc(func() { record(g.status, initproto.Reaped, 0) })
	return func() (orphans []int, left bool) {
		runCharged(func() {
			orphans = g.among(all.others())
			left = len(orphans) > 0 || signalMembers(g.mounts, 0) // an exiting process leaves its namespace before reparenting its children
		})
		if left {
			tell()
		}
		return orphans, left
	}
}
