//go:build !linux

package launcher

import "syscall"

// moveSocket has nothing to do where there are no network namespaces.
func moveSocket(syscall.RawConn, *record) error { return nil }

func hasOwnNetwork(int) bool { return false }
