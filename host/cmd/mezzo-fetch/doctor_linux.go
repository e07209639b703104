package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/probe"
)

// serveDoctor runs the subcommands that `mezzo doctor` uses, and then exits. It only returns if args isn't such a subcommand.
func serveDoctor(args []string) {
	var err error
	switch {
	case len(args) == 1 && args[0] == "probe":
		err = probe.Run(context.Background(), os.Stdout)
	case len(args) == 2 && args[0] == "namespaces":
		err = tryNamespaces(args[1])
	default:
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// tryNamespaces checks that this machine can set up a team's container. It starts a process in new namespaces, and makes an ID-mapped
// mount of the given folder, as a sandbox or volume would need. The mount is never attached, so nothing outlives this process.
func tryNamespaces(folder string) error {
	self, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	defer self.Close()
	const unusedID = 1 << 30
	ids := []syscall.SysProcIDMap{{HostID: unusedID, Size: 1}}
	child := &exec.Cmd{Path: "/proc/self/fd/3", ExtraFiles: []*os.File{self}, SysProcAttr: &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS,
		UidMappings: ids, GidMappings: ids,
	}}
	if _, err := child.StdinPipe(); err != nil { // the child blocks reading this pipe, which keeps its namespaces alive
		return err
	}
	if err := child.Start(); err != nil {
		return fmt.Errorf("make a user namespace: %w", err)
	}
	defer func() { _, _ = child.Process.Kill(), child.Wait() }()
	users, err := os.Open(fmt.Sprintf("/proc/%d/ns/user", child.Process.Pid))
	if err != nil {
		return fmt.Errorf("make a user namespace: %w", err)
	}
	defer users.Close()
	tree, err := unix.OpenTree(unix.AT_FDCWD, folder, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err == nil {
		err = unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(users.Fd())})
	}
	if err != nil {
		return fmt.Errorf("map the IDs of %s: %w", folder, err)
	}
	return nil
}
