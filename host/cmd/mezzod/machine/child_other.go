//go:build !linux

package machine

import "syscall"

// childAttributes leave a daemon in its supervisor's process group, because nothing here would stop it if the supervisor is killed.
func childAttributes() *syscall.SysProcAttr { return nil }
