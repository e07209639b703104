package memsize

import (
	"os"
	"runtime/debug"
)

// LimitHeap sets Go's soft memory limit to four fifths of Usable, unless GOMEMLIMIT is set. The rest is for the program's code, the kernel's
// buffers, and child processes in the same cgroup. Near the limit, Go collects garbage more often, and the gate admits less.
func LimitHeap() {
	if usable := Usable(); usable > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(usable / 5 * 4)
	}
}
