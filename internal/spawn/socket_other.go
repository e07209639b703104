//go:build !linux

package spawn

// CloseOnExec is no flag here: syscall.ForkLock is enough.
const CloseOnExec = 0
