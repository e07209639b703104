package machine

import "syscall"

// childAttributes keep Ctrl-C from reaching a daemon, so that daemons stop in order. They also stop it if its supervisor is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
