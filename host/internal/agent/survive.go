package agent

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

// maybeKilled reports whether SIGKILL may have ended the container's command, or the last command of its shell.
func (e *end) maybeKilled() bool {
	const killed, killedInShell = 9, (128 + 9) << 8
	return !e.known || e.waitStatus == killed || e.waitStatus == killedInShell
}

// forgetSurvivedKills drops an ended container's memory limitation, unless that is what ended it. For a container with
// jobproto.SurviveOOMLabel, the isolator reports the kernel's kills only at the end, and can't tell which process they hit.
func (c *container) forgetSurvivedKills() {
	var survives, stopped bool
	if c.task != nil {
		survives, stopped = c.task.facts.survivesOOM, c.task.kill != nil
	} else {
		survives, stopped = labels(c.executor.labels)[jobproto.SurviveOOMLabel] == "true", c.executor.stop != 0
	}
	if survives && (stopped || !c.end.maybeKilled()) {
		c.end.limitations = slices.DeleteFunc(c.end.limitations, func(l containerizer.Limitation) bool { return l.Resource == "mem" })
	}
}
