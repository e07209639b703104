//go:build !linux

package strangers

import "net"

func hasBacklog(*net.TCPConn) bool { return false }
