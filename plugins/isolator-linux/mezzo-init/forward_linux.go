package main

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/drain"
)

// enlarge lets a pipe, and the socket that it leads to, hold more. If that fails, they're only slower.
func enlarge(pipe, socket int) {
	_, _ = unix.FcntlInt(uintptr(pipe), unix.F_SETPIPE_SZ, drain.Capacity)
	_ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF, drain.Capacity/4) // the kernel doubles it
}

// forward copies a pipe's output to a socket, until either one is closed. It must not use splice: the socket would then refer to the
// command's own pages, and a client that doesn't read would keep them in use after the container has ended.
func (p pump) forward(socket int) {
	defer p.close()
	chargeContainer()
	_ = unix.SetNonblock(socket, true) // a write that waits would hold up the other goroutines
	awaitRoom := roomWaiter(socket)
	for buffer := make([]byte, 64<<10); ; {
		n, err := p.Read(buffer)
		for rest := buffer[:n]; len(rest) > 0 && err == nil; rest = rest[n:] {
			if n, err = descriptor(socket).Write(rest); errors.Is(err, unix.EAGAIN) {
				awaitRoom()
				err = nil
			}
		}
		if err != nil {
			return
		}
	}
}
