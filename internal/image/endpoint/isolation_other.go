//go:build !linux

package endpoint

import "syscall"

// markAsTask does nothing, because on this system even tasks' connections look like those of outside clients.
func markAsTask(string, syscall.RawConn) error { return nil }
