//go:build unix && !linux

package kernel

import "golang.org/x/sys/unix"

// rlimitNumbers has only the limits that all Unix systems have.
var rlimitNumbers = map[string]int{
	"RLIMIT_AS": unix.RLIMIT_AS, "RLIMIT_CORE": unix.RLIMIT_CORE, "RLIMIT_CPU": unix.RLIMIT_CPU,
	"RLIMIT_DATA": unix.RLIMIT_DATA, "RLIMIT_FSIZE": unix.RLIMIT_FSIZE, "RLIMIT_NOFILE": unix.RLIMIT_NOFILE,
	"RLIMIT_STACK": unix.RLIMIT_STACK,
}
