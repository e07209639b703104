//go:build !linux

package endpoint

import "syscall"

// markAsTask does nothing, because this system doesn't mark tasks' connections. They look like connections from outside clients.
func markAsTask(string, syscall.RawConn) error { return nil }
