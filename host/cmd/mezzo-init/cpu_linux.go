package main

import (
	"errors"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// cpuCgroups are the files through which a thread joins the container's CPU cgroups of version 1. With version 2, all threads are in
// the container's cgroup from the start.
var cpuCgroups []int

// openCPUCgroups opens cpuCgroups. Call it before the container's mounts are made, which could put other files in their place.
func openCPUCgroups(plan *initproto.Plan) error {
	for _, name := range plan.JoinFiles {
		if !strings.HasPrefix(name, "/sys/fs/cgroup/cpu") { // also cpuacct and cpuset
			continue
		}
		fd, err := unix.Open(name, unix.O_WRONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return errors.New("join a cgroup: open " + name + ": " + err.Error())
		}
		cpuCgroups = append(cpuCgroups, fd)
	}
	return nil
}

// chargeContainer makes the container pay for this goroutine's CPU time, which the agent would pay for otherwise. Call it before work that
// the command causes. The command can make each system call take milliseconds, for example with thousands of epoll entries for its output.
func chargeContainer() {
	if len(cpuCgroups) == 0 {
		return
	}
	runtime.LockOSThread() // it isn't unlocked, so the thread ends with this goroutine
	for _, fd := range cpuCgroups {
		_, _ = unix.Write(fd, []byte("0")) // the cgroup can't be gone, because the first thread is in it
	}
}
