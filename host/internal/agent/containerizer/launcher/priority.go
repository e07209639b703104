//go:build unix

package launcher

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
)

// checkPriority refuses limits that would let a task take the processors from all others, whatever its share of them is.
// The kernel lets only root raise them, and a task's limits are set by root. So a task gets no more than the agent has.
func checkPriority(limits []containerizer.Rlimit) error {
	for _, l := range limits {
		if l.Type != "RLIMIT_RTPRIO" && l.Type != "RLIMIT_NICE" {
			continue
		}
		number, known := kernel.RlimitNumber(l.Type)
		if !known {
			continue // the runtime refuses it
		}
		var own unix.Rlimit
		if err := unix.Getrlimit(number, &own); err != nil {
			return fmt.Errorf("read the agent's limit %s: %w", l.Type, err)
		}
		if l.Hard > own.Max {
			return fmt.Errorf("limit %s: a task can't have more than the agent's own %d", l.Type, own.Max)
		}
	}
	return nil
}
