package machine

import "syscall"

// childAttributes puts a daemon in its own process group, so that Ctrl-C reaches only the supervisor, which stops the
// daemons in order. If the supervisor is killed, the daemon dies too.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
