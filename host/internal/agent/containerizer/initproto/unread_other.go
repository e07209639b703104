//go:build !linux

package initproto

import "syscall"

// HasUnread always returns false. Only Linux agents limit unread data.
func HasUnread(syscall.Conn) bool { return false }
