package machine

import "syscall"

// childAttributes keep Ctrl-C from reaching a daemon before it's the daemon's turn, and stop the daemon if its supervisor is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
