//go:build !linux

package owner

import (
	"errors"
	"net"
)

func checkPeer(net.Conn) error { return errors.ErrUnsupported }

// AdmitTasks does nothing on this system.
func AdmitTasks(string) (undo func(), _ error) { return func() {}, nil }
