//go:build !linux

package relay

import (
	"syscall"
)

// RefuseFiles does nothing.
func RefuseFiles(_, _ string, _ syscall.RawConn) error { return nil }
