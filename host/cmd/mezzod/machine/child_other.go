//go:build !linux

package machine

import "syscall"

// childAttributes leaves a daemon in its supervisor's process group, so that signals to the group reach the daemon.
// Outside Linux, nothing else would stop the daemon if the supervisor is killed.
func childAttributes() *syscall.SysProcAttr { return nil }
