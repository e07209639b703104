package main

import (
	"errors"
	"os"
	"syscall"

	"github.com/prometheus/procfs"
)

// alive reports whether a process is running. On Linux, a zombie doesn't count.
func alive(pid int) bool {
	found, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer found.Release() //nolint:errcheck // it only closes a handle
	if err := found.Signal(syscall.Signal(0)); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return false
	}
	process, err := procfs.NewProc(pid)
	if err != nil {
		return true // no /proc on this system
	}
	stat, err := process.Stat()
	// While `mezzo master` replaces itself with mezzod, its first thread can be a zombie although another thread lives.
	return err != nil || stat.State != "Z" || stat.NumThreads > 1
}
