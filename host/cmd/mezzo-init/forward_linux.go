package main

import (
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/drain"
)

// enlarge lets a pipe, and the socket that it leads to, hold more. If that fails, they're only slower.
func enlarge(pipe, socket int) {
	_, _ = unix.FcntlInt(uintptr(pipe), unix.F_SETPIPE_SZ, drain.Capacity)
	_ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF, drain.Capacity/4) // the kernel doubles it
}

// forward passes a pipe's output to a socket without copying it, until either one is closed.
func (p pump) forward(socket int) {
	defer p.close()
	_ = unix.SetNonblock(socket, true) // or splice would wait for a slow client with the pipe's lock, and the command couldn't be killed
	awaitRoom := roomWaiter(socket)
	move := func(pipe int) (int, error) {
		for {
			n, err := unix.Splice(pipe, nil, socket, nil, drain.Capacity, unix.SPLICE_F_NONBLOCK)
			if err != unix.EAGAIN || !readable(pipe) {
				return int(n), err //nolint:unconvert // the type differs between architectures
			}
			awaitRoom()
		}
	}
	for {
		if _, err := p.from.Take(move); err != nil {
			return
		}
	}
}

// readable reports whether a descriptor may have something to read.
func readable(fd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) //nolint:gosec // a descriptor
	return n > 0 || err == unix.EINTR
}
