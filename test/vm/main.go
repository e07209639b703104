//go:build linux

// Command vm is the first process of the small virtual machine that runs the tests for cgroups of version 2 and for XFS's quotas. It loads
// the kernel modules in /modules, mounts the necessary file systems, runs every test binary in the folder that the variable tests names, prints
// the result, and powers off. If the variable version is 1, it mounts all controllers of version 1. scripts/cgroup2 builds the virtual machine,
// and scripts/arm64 another one.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

func main() {
	verdict := "PASS"
	if err := run(); err != nil {
		fmt.Println("vm:", err)
		verdict = "FAIL"
	}
	fmt.Println("vm: " + verdict)
	syscall.Sync()
	if err := syscall.Reboot(syscall.LINUX_REBOOT_CMD_POWER_OFF); err != nil {
		fmt.Println("vm: power off:", err)
	}
}

func run() error {
	if err := leaveInitramfs(); err != nil {
		return err
	}
	mounts := []struct{ source, target, kind string }{
		{"devtmpfs", "/dev", "devtmpfs"}, {"proc", "/proc", "proc"}, {"sysfs", "/sys", "sysfs"},
		{"tmpfs", "/dev/shm", "tmpfs"}, {"tmpfs", "/tmp", "tmpfs"}, {"tmpfs", "/root", "tmpfs"},
		{"devpts", "/dev/pts", "devpts"}, {"cgroup2", "/sys/fs/cgroup", "cgroup2"},
	}
	for _, m := range mounts {
		if err := os.MkdirAll(m.target, 0o755); err != nil {
			return err
		}
		if err := syscall.Mount(m.source, m.target, m.kind, 0, ""); err != nil {
			return fmt.Errorf("mount %s: %w", m.target, err)
		}
	}
	if err := syscall.Mount("", "/sys/fs/cgroup", "", syscall.MS_REMOUNT, "nsdelegate"); err != nil { // as systemd does
		return fmt.Errorf("turn on nsdelegate: %w", err)
	}
	if err := os.Symlink("/proc/self/fd", "/dev/fd"); err != nil {
		return err
	}
	if err := errors.Join(loopbackUp(), loadModules()); err != nil {
		return err
	}
	if os.Getenv("version") != "1" {
		return runTests(os.Getenv("tests"), "MEZZO_TEST_CGROUP2=1")
	}
	if err := mountVersion1(); err != nil {
		return err
	}
	return runTests(os.Getenv("tests"), "MEZZO_TEST_CGROUP1=1")
}

// leaveInitramfs makes a copy of the root's mount the root. pivot_root(2), which containers with images need, refuses the original.
func leaveInitramfs() error {
	err := errors.Join(
		syscall.Mount("/", "/mnt", "", syscall.MS_BIND, ""), syscall.Chdir("/mnt"),
		syscall.Mount(".", "/", "", syscall.MS_MOVE, ""), syscall.Chroot("."))
	if err != nil {
		return fmt.Errorf("leave the initramfs: %w", err)
	}
	return nil
}

// loadModules loads the kernel modules in the order of their names.
func loadModules() error {
	modules, err := filepath.Glob("/modules/*.ko")
	if err != nil {
		return err
	}
	for _, path := range modules {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(unix.FinitModule(int(f.Fd()), "", 0), f.Close()); err != nil {
			return fmt.Errorf("load %s: %w", path, err)
		}
	}
	return nil
}

// mountVersion1 replaces the hierarchy of version 2 by one for each controller. Version 2 stays without controllers, as on most such machines.
func mountVersion1() error {
	const base = "/sys/fs/cgroup"
	if err := errors.Join(syscall.Unmount(base, 0), syscall.Mount("tmpfs", base, "tmpfs", 0, "")); err != nil {
		return fmt.Errorf("replace %s: %w", base, err)
	}
	for _, name := range []string{"cpu", "cpuacct", "memory", "pids", "devices", "blkio", "cpuset", "hugetlb", "net_cls", "net_prio", "perf_event"} {
		at := filepath.Join(base, name)
		if err := errors.Join(os.Mkdir(at, 0o755), syscall.Mount("cgroup", at, "cgroup", 0, name)); err != nil {
			return fmt.Errorf("mount the controller %s: %w", name, err)
		}
	}
	at := filepath.Join(base, "unified")
	return errors.Join(os.Mkdir(at, 0o755), syscall.Mount("cgroup2", at, "cgroup2", 0, ""))
}

// runTests runs the test binaries in a folder.
func runTests(folder, variable string) error {
	tests, err := filepath.Glob(filepath.Join(folder, "*"))
	if err != nil || len(tests) == 0 {
		return fmt.Errorf("no tests in %s: %w", folder, err)
	}
	for _, path := range tests {
		// The tests of the promises read files in the repository.
		cmd := exec.Command(path, "-test.v", "-test.timeout=10m", "-test.run="+os.Getenv("run"), "-test.skip=^TestPromised")
		cmd.Env = []string{"PATH=/bin", "HOME=/root", "TMPDIR=/tmp", variable}
		cmd.Dir, cmd.Stdout, cmd.Stderr = "/root", os.Stdout, os.Stdout
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// loopbackUp activates the loopback interface, which tests need.
func loopbackUp() error {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open socket: %w", err)
	}
	defer syscall.Close(fd)
	return bringUp(fd, "lo")
}
