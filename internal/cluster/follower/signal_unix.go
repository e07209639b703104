//go:build unix

package follower

import (
	"os"
	"os/signal"
	"syscall"
)

// notifyRestart passes on SIGUSR2, which asks the daemon to hand over the lead and to restart.
func notifyRestart(c chan<- os.Signal) { signal.Notify(c, syscall.SIGUSR2) }
