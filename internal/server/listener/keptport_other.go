//go:build !linux

package listener

import (
	"net"
	"os"
	"syscall"
)

// KeepPort works only on Linux.
func KeepPort(*net.TCPAddr) (*os.File, error) { return nil, syscall.EAFNOSUPPORT }

func listenShared(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func keepMasterPort(string) (*os.File, *net.TCPAddr) { return nil, nil }

func keepPort(net.Listener) (*os.File, error) { return nil, nil } //nolint:nilnil // other systems don't keep ports
