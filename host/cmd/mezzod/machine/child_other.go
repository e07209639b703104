//go:build !linux

package machine

import "syscall"

// childAttributes leaves a daemon in its supervisor's process group, because nothing else would stop it if the supervisor is killed.
func childAttributes() *syscall.SysProcAttr { return nil }
