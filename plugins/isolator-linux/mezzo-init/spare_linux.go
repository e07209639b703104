package main

import (
	"errors"
	"io"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// awaitContainer makes a spare wait for the argument and the descriptors that others are started with; see initproto.SpareArg. If this
// process isn't a spare, it returns at once.
func awaitContainer() error {
	if len(os.Args) != 2 || strings.TrimRight(os.Args[1], " ") != initproto.SpareArg {
		return nil
	}
	// The string is the kernel's own copy of the argument, which is what ps shows and what runtimes look for.
	name := unsafe.Slice(unsafe.StringData(os.Args[1]), len(os.Args[1]))
	if _, err := unix.Write(initproto.SocketFD, []byte{initproto.ReplyReady}); err != nil {
		return err
	}
	conn := &connection{fd: initproto.SocketFD}
	if _, err := io.ReadFull(conn, name); err != nil {
		return err
	}
	defer closeAll(conn.received...)
	if len(conn.received) != initproto.ControlFD+1 {
		return errors.New("descriptors are missing")
	}
	for place, fd := range conn.received {
		if place == initproto.SocketFD {
			continue
		}
		if err := unix.Dup3(fd, place, 0); err != nil {
			return err
		}
	}
	return nil
}
