//go:build linux

// Package netns has what the isolators that connect containers to networks share: the containers' network namespaces, their host names
// and files in /etc, and the counters of their traffic.
//
// It imports only the SDK, a few packages in internal, procfs and golang.org/x/sys/unix.
package netns

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Dir is where ip-netns(8) looks for network namespaces, so that operators can use it to look into containers.
const Dir = uncounted.Networks

// Path returns where a container's network namespace is mounted.
func Path(c isolator.Container) string {
	return filepath.Join(Dir, "mezzo-"+c.Instance+"-"+c.ID)
}

// ClusterPath is Path for a container on Mezzo's network cluster. It differs, because each isolator is asked to measure and to clean up
// all containers.
func ClusterPath(c isolator.Container) string { return Path(c) + ".cluster" }

// Share prepares the folder of the namespaces as ip-netns(8) does. Otherwise, the first `ip netns add` would cover the
// namespaces that are there, and they couldn't be removed any more.
//
// Only root can enter the folder. Otherwise, a task could keep other principals' namespaces open until they can't make new ones; see TakeSlot.
func Share() error {
	if err := errors.Join(os.MkdirAll(Dir, 0o700), os.Chmod(Dir, 0o700)); err != nil { //nolint:gosec // a folder
		return err
	}
	if err := markShared(); !errors.Is(err, unix.EINVAL) { // which means that it's no mount yet
		return err
	}
	// Several plugins can get here at once, and a second mount would cover the first one's namespaces.
	lock, err := os.Open(Dir)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written through it
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	if err := markShared(); !errors.Is(err, unix.EINVAL) {
		return err
	}
	// A bind mount passes new mounts on to the folder under it, where containers can't detach them. So use one only to keep others' files.
	if files, _ := os.ReadDir(Dir); len(files) > 0 {
		err = unix.Mount(Dir, Dir, "", unix.MS_BIND|unix.MS_REC, "")
	} else {
		err = unix.Mount("netns", Dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=700")
	}
	if err != nil {
		return err
	}
	return markShared()
}

func markShared() error { return unix.Mount("", Dir, "", unix.MS_SHARED|unix.MS_REC, "") }

// Make makes a network namespace and mounts it at path, which keeps it.
func Make(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o444)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	enter := func() error { return unix.Unshare(unix.CLONE_NEWNET) }
	err = inNamespace(enter, func() error {
		if err := startLoopback(); err != nil {
			return err
		}
		return unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
	})
	if err != nil {
		return fmt.Errorf("make network namespace %s: %w", path, err)
	}
	return nil
}

// startLoopback gives the current network namespace the addresses 127.0.0.1 and ::1.
func startLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket) //nolint:errcheck // nothing is written through it
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	loopback.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback)
}

// Remove ends what Make began. The kernel removes the namespace when no process is in it.
func Remove(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) { // not mounted, or missing
		return fmt.Errorf("unmount network namespace %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove network namespace: %w", err)
	}
	return nil
}

// Exists reports whether a namespace is mounted at path. After a restart of the machine, there is none.
func Exists(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.NSFS_MAGIC
}

// Do runs f on a thread that is in the network namespace at path. Goroutines that f starts aren't.
func Do(path string, f func() error) error {
	return inNamespace(func() error { return joinNamespace(path) }, f)
}

// Visit is like Do, for an open namespace.
func Visit(namespace *os.File, f func() error) error {
	return inNamespace(func() error { return unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET) }, f)
}

// joinNamespace moves the current thread into the network namespace at path. Use it only within inNamespace.
func joinNamespace(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // nothing is written through it
	return unix.Setns(int(file.Fd()), unix.CLONE_NEWNET)
}

// inNamespace runs f on a thread whose network namespace enter has changed.
func inNamespace(enter, f func() error) error {
	result := make(chan error, 1)
	go func() {
		// If the thread can't return to its own namespace, it ends with this goroutine.
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // use another thread, because /proc shows the main thread's namespace for the whole process
			defer runtime.UnlockOSThread()
			result <- inNamespace(enter, f)
			return
		}
		own, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			runtime.UnlockOSThread()
			result <- err
			return
		}
		defer own.Close() //nolint:errcheck // nothing is written through it
		if err = enter(); err == nil {
			err = f()
		}
		if unix.Setns(int(own.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

// Visible gives an error of the machine, such as a full disk, a code that shows it to the user of the task.
func Visible(err error) error {
	if err == nil {
		return nil
	}
	return sdk.Errorf(sdk.FailedPrecondition, "%w", err)
}
