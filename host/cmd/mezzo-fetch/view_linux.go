package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/private"
)

// enterView returns an Access that is limited to what the job's task can see. Call it between confine() and become().
func enterView(job *fetcher.Job) (download.Access, error) {
	hidden := job.View.Hidden
	if job.View.OwnFolders {
		hidden = append(hidden, private.OwnFolders()...)
	}
	files := visibleFiles{}
	for _, folder := range hidden {
		if real, err := filepath.EvalSymlinks(folder); err == nil {
			files.hidden = append(files.hidden, real)
		}
	}
	if job.View.Network == "" {
		return files, nil
	}
	own := ownNetwork{visibleFiles: files, calls: make(chan func())}
	entered := make(chan error)
	go kernel.OnOwnThread(func() error { //nolint:errcheck // it runs until the process ends
		entered <- enterNetwork(job)
		for call := range own.calls {
			call()
		}
		return nil
	})
	return own, <-entered
}

// visibleFiles is a download.Access that hides some folders from a task. It checks paths instead of mounting over the
// folders, because the operator's download programs may need them, and the CA files may be in them.
type visibleFiles struct {
	download.Machine

	hidden []string
}

// Open implements download.Access. It asks the kernel for the open file's real path, so a link can't lead into a hidden folder.
func (v visibleFiles) Open(name string, id uint32) (*os.File, error) {
	if err := v.check(filepath.Clean(name)); err != nil { // check first, so that the error doesn't reveal whether a hidden file exists
		return nil, err
	}
	file, err := v.Machine.Open(name, id)
	if err != nil || len(v.hidden) == 0 {
		return file, err
	}
	real, err := os.Readlink(fmt.Sprint("/proc/self/fd/", file.Fd()))
	if err == nil {
		err = v.check(real)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (v visibleFiles) check(path string) error {
	for _, folder := range v.hidden {
		if strings.HasPrefix(path, folder+"/") {
			return fmt.Errorf("the machine's %s is hidden from tasks (fetcher_isolation): move the file, or use a URL or a volume", folder)
		}
	}
	return nil
}

// ownNetwork is the download.Access for a task with its own network namespace. A single thread enters the namespace and creates
// all sockets and processes. The other threads stay in the machine's network, so they can reach a resolver or proxy on loopback.
type ownNetwork struct {
	visibleFiles

	calls chan func()
}

func enterNetwork(job *fetcher.Job) error {
	namespace, err := os.Open(job.View.Network)
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // the file is only a namespace handle, so a Close error is harmless
	if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	if len(job.Config.Programs) == 0 || job.View.Resolver == "" || !job.Private {
		return nil
	}
	// The operator's download programs do their own DNS lookups, so give them DNS servers that are reachable from the task's network.
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount(job.View.Resolver, "/etc/resolv.conf", "", unix.MS_BIND, ""); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("mount resolv.conf: %w", err)
	}
	return nil
}

func (n ownNetwork) inside(f func() error) error {
	done := make(chan error)
	n.calls <- func() { done <- f() }
	return <-done
}

// Start implements download.Access.
func (n ownNetwork) Start(cmd *exec.Cmd) error { return n.inside(cmd.Start) }

// Dial implements download.Access.
func (n ownNetwork) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: n.moveInside}
	conn, err := dialer.DialContext(ctx, network, address)
	if _, unknown := errors.AsType[*net.DNSError](err); unknown {
		return nil, fmt.Errorf("%w (a download can't use the names of jobs; for those, download in the task's command)", err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w (a download reaches only what its task can, which excludes the machine's loopback, other teams and "+
			"forwarded ports: use a server that is open to the task, as docs/downloads.md explains)", err)
	}
	return conn, nil
}

func (n ownNetwork) moveInside(family, _ string, socket syscall.RawConn) error {
	return n.inside(func() error {
		var failed error
		err := socket.Control(func(fd uintptr) { failed = renew(int(fd), family) })
		return errors.Join(err, failed)
	})
}

// renew replaces an unconnected TCP socket with a new socket in this thread's network namespace. That's the only way to
// give a net.Dialer a socket from another namespace.
func renew(fd int, family string) error {
	domain := unix.AF_INET
	if family == "tcp6" {
		domain = unix.AF_INET6
	}
	fresh, err := unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Dup3(fresh, fd, unix.O_CLOEXEC), unix.Close(fresh))
}
