//go:build !linux

package keptport

import (
	"net"
	"os"
	"syscall"
)

// Bind works only on Linux.
func Bind(*net.TCPAddr) (*os.File, error) { return nil, syscall.EAFNOSUPPORT }
