//go:build !linux

package endpoint

import "syscall"

// markAsTask does nothing. On this system, tasks' connections aren't marked either, so they look like those of outside clients.
func markAsTask(string, syscall.RawConn) error { return nil }
