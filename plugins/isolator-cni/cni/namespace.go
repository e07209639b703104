//go:build linux

package cni

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/uncounted"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// namespaceDir is where ip-netns(8) looks for network namespaces, so that operators can use it to look into containers.
const namespaceDir = uncounted.Networks

// namespacePath returns where a container's network namespace is mounted.
func namespacePath(c isolator.Container) string {
	return filepath.Join(namespaceDir, "mezzo-"+c.Instance+"-"+c.ID)
}

// shareNamespaces prepares the folder of the namespaces as ip-netns(8) does. Otherwise, the first `ip netns add` would cover the
// namespaces that are there, and they couldn't be removed any more.
//
// Only root can enter the folder. Otherwise, a task could keep other principals' namespaces open until they can't make new ones; see takeSlot.
func (i *Isolator) shareNamespaces() error {
	i.sharing.Lock()
	defer i.sharing.Unlock()
	if err := errors.Join(os.MkdirAll(namespaceDir, 0o700), os.Chmod(namespaceDir, 0o700)); err != nil { //nolint:gosec // a folder
		return err
	}
	err := unix.Mount("", namespaceDir, "", unix.MS_SHARED|unix.MS_REC, "")
	if !errors.Is(err, unix.EINVAL) { // which means that it's no mount yet
		return err
	}
	// A bind mount passes new mounts on to the folder under it, where containers can't detach them. So use one only to keep others' files.
	if files, _ := os.ReadDir(namespaceDir); len(files) > 0 {
		err = unix.Mount(namespaceDir, namespaceDir, "", unix.MS_BIND|unix.MS_REC, "")
	} else {
		err = unix.Mount("netns", namespaceDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=700")
	}
	if err != nil {
		return err
	}
	return unix.Mount("", namespaceDir, "", unix.MS_SHARED|unix.MS_REC, "")
}

// makeNamespace makes a network namespace and mounts it at path, which keeps it.
func makeNamespace(path string) error {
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

// removeNamespace ends what makeNamespace began. The kernel removes the namespace when no process is in it.
func removeNamespace(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) { // not mounted, or missing
		return fmt.Errorf("unmount network namespace %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove network namespace: %w", err)
	}
	return nil
}

// hasNamespace reports whether a namespace is mounted at path. After a restart of the machine, there is none.
func hasNamespace(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.NSFS_MAGIC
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

// addressesOf returns the IP addresses of an interface in the current network namespace.
func addressesOf(name string) ([]string, error) {
	i, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	all, err := i.Addrs()
	if err != nil {
		return nil, err
	}
	out := make([]string, 0, len(all))
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok {
			out = append(out, n.IP.String())
		}
	}
	return out, nil
}
