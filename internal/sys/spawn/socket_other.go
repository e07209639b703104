//go:build !linux

package spawn

// CloseOnExec is 0 on other systems, where syscall.ForkLock is enough.
const CloseOnExec = 0
