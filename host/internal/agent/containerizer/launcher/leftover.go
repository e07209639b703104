package launcher

import (
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// awaitLeftovers waits until a guest's own cgroup has no processes, so that their memory isn't offered to others. They can survive
// SIGKILL, for example while another task traces them. Other containers need no such wait: their pid namespace outlives all their processes.
//
// It also returns when the clean-up ends. By then, either nobody is killing the processes any more, or other containers share the cgroup.
func (l *Launcher) awaitLeftovers(c *container, cleaned <-chan error) {
	cgroup := c.recorded().Cgroup
	left := func() bool { return cgroup != "" && len(cleaned) == 0 && hasProcesses(cgroup) }
	if !left() {
		return
	}
	l.log(c).Warn("waiting for the remaining processes of a nested container to end", "cgroup", cgroup)
	for pause := (backoff.Backoff{First: time.Millisecond, Last: time.Second}); left(); {
		if pause.Wait(l.ctx) != nil {
			return
		}
	}
}

func hasProcesses(cgroup string) bool {
	list, _ := os.ReadFile(filepath.Join(cgroup, "cgroup.procs")) // it has usually been removed
	return len(list) > 0
}
