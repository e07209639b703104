//go:build !linux

package relay

import "syscall"

// hasUnread always returns false. Only Linux agents limit unread data.
func hasUnread(syscall.Conn) bool { return false }
