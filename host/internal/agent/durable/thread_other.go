//go:build !linux

package durable

// copyFilesToIdleThread returns false: only on Linux can a thread have its own files.
func copyFilesToIdleThread() bool { return false }
