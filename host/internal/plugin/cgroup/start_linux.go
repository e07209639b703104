package cgroup

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// Start starts a command in the group, so that it runs there from its first instruction. It calls start, which must
// start the command in the calling goroutine and do nothing else.
func (g *Group) Start(cmd *exec.Cmd, start func(*exec.Cmd) error) error {
	if g.h.unified {
		return g.startUnified(cmd, start)
	}
	return kernel.OnOwnThread(func() error { return g.startSeparate(cmd, start) })
}

// startUnified makes the kernel create the process in the group.
func (g *Group) startUnified(cmd *exec.Cmd, start func(*exec.Cmd) error) error {
	if err := g.limitRest(); err != nil {
		return fmt.Errorf("limit cgroup %s: %w", g.path(), err)
	}
	folder, err := os.Open(g.folders()[0])
	if err != nil {
		return fmt.Errorf("open the plugin's cgroup: %w", err)
	}
	defer folder.Close() //nolint:errcheck // opened for reading only
	cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(folder.Fd())
	err = start(cmd)
	if errors.Is(err, unix.ENOSYS) {
		return fmt.Errorf("start a process in a cgroup of version 2, which needs Linux 5.7 or later: %w", err)
	}
	return err
}

// startSeparate moves the calling thread into the group, where its children are born, and out again. That's cheap,
// while moving another process makes the kernel wait for all others on the machine. The limits on CPU time and
// processes are set after the thread has left, so that they don't slow down the host.
func (g *Group) startSeparate(cmd *exec.Cmd, start func(*exec.Cmd) error) error {
	err := move(g.folders())
	if err == nil {
		err = start(cmd)
	}
	// If leaving fails, the thread still leaves the group when it ends, which is soon.
	left := move(g.h.all)
	switch {
	case err != nil:
		return err
	case left != nil:
		return giveUp(cmd, left)
	}
	if err := g.limitRest(); err != nil {
		return giveUp(cmd, fmt.Errorf("limit cgroup %s: %w", g.path(), err))
	}
	return nil
}

// move moves the calling thread into groups of version 1.
func move(folders []string) error {
	for _, folder := range folders {
		if err := write(folder, "tasks", "0"); err != nil {
			return fmt.Errorf("join cgroup %s: %w", folder, err)
		}
	}
	return nil
}

// giveUp kills a command whose start has failed halfway, and returns err.
func giveUp(cmd *exec.Cmd, err error) error {
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	return err
}
