package main

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// holdPorts keeps this process's descriptors open until another process ends; see initproto.HoldArg.
func holdPorts() {
	for err := error(unix.EINTR); errors.Is(err, unix.EINTR); {
		_, err = unix.Poll([]unix.PollFd{{Fd: 0, Events: unix.POLLIN}}, -1)
	}
	os.Exit(0)
}
