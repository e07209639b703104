//go:build !linux

package daemon

import (
	"net"
	"os"
	"syscall"
)

func listenShared(address string) (net.Listener, error) { return net.Listen("tcp", address) }

func keepMasterPort(string) (*os.File, *net.TCPAddr) { return nil, nil }

func keepPort(net.Listener) (*os.File, error) { return nil, nil } //nolint:nilnil // other systems don't keep ports

func refuseFiles(_, _ string, _ syscall.RawConn) error { return nil }

func canRefuseFiles() bool { return true } // these systems don't isolate tenants anyway
