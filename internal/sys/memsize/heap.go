package memsize

import (
	"os"
	"runtime/debug"
)

// LimitHeap sets Go's soft memory limit to 80% of Usable, unless GOMEMLIMIT is set. The rest is for the program's code, kernel buffers
// and child processes in the same cgroup. Near the limit, Go collects garbage more often, and package admit lets fewer requests in.
func LimitHeap() {
	if usable := Usable(); usable > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(usable / 5 * 4)
	}
}
