//go:build !linux

package listener

import (
	"net"
	"os"
	"syscall"
)

// KeepPort works only on Linux.
func KeepPort(*net.TCPAddr) (*os.File, error) { return nil, syscall.EAFNOSUPPORT }
