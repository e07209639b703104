package main

import (
	"errors"
	"io"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// awaitContainer makes a spare wait for the argument and the descriptors that mezzo-init normally gets at startup. If this process isn't a
// spare, it returns immediately.
func awaitContainer() error {
	if len(os.Args) != 2 || strings.TrimRight(os.Args[1], " ") != initproto.SpareArg {
		return nil
	}
	// The string is the kernel's own copy of the argument, which is what ps shows and what agents look for.
	name := unsafe.Slice(unsafe.StringData(os.Args[1]), len(os.Args[1]))
	conn := &connection{fd: initproto.SocketFD}
	if _, err := io.ReadFull(conn, name); err != nil {
		return err
	}
	defer closeAll(conn.received...)
	places := [...]int{0, 1, 2, initproto.StatusFD, initproto.PortsFD, initproto.ControlFD}
	if len(conn.received) != len(places) {
		return errors.New("descriptors are missing")
	}
	for i, fd := range conn.received {
		if err := unix.Dup3(fd, places[i], 0); err != nil {
			return err
		}
	}
	return nil
}
