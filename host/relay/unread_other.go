//go:build !linux

package relay

import "net"

func hasUnread(*net.UnixConn) bool { return false }
