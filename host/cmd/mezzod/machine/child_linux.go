package machine

import "syscall"

// childAttributes keeps Ctrl-C from reaching a daemon, so that daemons stop in order. The daemon also dies if its
// supervisor is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
