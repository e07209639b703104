//go:build linux

package linux

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

const ownNetwork = "/proc/self/ns/net"

// openNetwork opens the network namespace of a container. Pass nil for c if another launcher started the container.
func openNetwork(c *initclient.Container, at isolator.NetworkProcess) (*os.File, error) {
	folder := fmt.Sprint("/proc/", at.PID)
	if c != nil {
		folder, at.Path = namespaceFolder(c), c.JoinedNetwork
	}
	namespace, err := proc.OpenUnpolled(cmp.Or(at.Path, folder+"/ns/net"), os.O_RDONLY, 0)
	if err == nil && (c != nil && !c.Alive() || c == nil && !proc.Runs(at.PID, at.Started)) { // an ended process's pid may have been reused
		return nil, errors.Join(os.ErrProcessDone, namespace.Close())
	}
	return namespace, err
}

// MoveSocket replaces a new TCP socket with a socket in a container's network namespace. A socket stays in the
// namespace where it was created, so a thread only has to enter the namespace briefly.
func (*system) MoveSocket(socket syscall.RawConn, c *initclient.Container, at isolator.NetworkProcess) error {
	namespace, err := openNetwork(c, at)
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // only read
	var moved error
	err = socket.Control(func(fd uintptr) { moved = netns.Visit(namespace, func() error { return remakeSocket(int(fd)) }) })
	return errors.Join(err, moved)
}

func remakeSocket(fd int) error {
	family, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return err
	}
	made, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Dup3(made, fd, unix.O_CLOEXEC), unix.Close(made))
}

// OpenNetwork allows ping for all users in a container's own network, as Docker does. With r.LowPorts, it also allows ports below 1024.
// Even root needs these settings in a user namespace, because its capabilities don't apply to a network namespace that the machine owns.
func (i *Isolator) OpenNetwork(_ context.Context, r isolator.OpenNetworkRequest) error {
	c, _ := i.Find(r.Container.ID) // nil if another launcher started the container
	namespace, err := openNetwork(c, r.Network)
	if err != nil {
		return initclient.Final(err)
	}
	defer namespace.Close() //nolint:errcheck // only read
	ours, err1 := os.Stat(ownNetwork)
	theirs, err2 := namespace.Stat()
	if err := errors.Join(err1, err2); err != nil || os.SameFile(ours, theirs) {
		return initclient.Final(err)
	}
	return initclient.Final(netns.Visit(namespace, func() error {
		err := replaceSysctl("ping_group_range", "1\t0", "0 2147483647")
		if r.LowPorts {
			err = errors.Join(err, replaceSysctl("ip_unprivileged_port_start", "1024", "0"))
		}
		return err
	}))
}

// replaceSysctl sets a sysctl in this thread's network. It leaves a non-default value alone, because a CNI plugin may have set it.
func replaceSysctl(name, usual, value string) error {
	path := "/proc/sys/net/ipv4/" + name
	now, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(now)) == usual {
		err = os.WriteFile(path, []byte(value), 0)
	}
	if err != nil {
		return fmt.Errorf("set net.ipv4.%s: %w", name, err)
	}
	return nil
}
