package launcher

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// blameMachine prefixes a launch error with containerizer.Refuses if the machine, rather than the task, caused the error.
func (l *Launcher) blameMachine(c *container, err error) error {
	if err == nil || c.ctx.Err() != nil || l.config.MachineFault == nil {
		return err
	}
	if fault := l.config.MachineFault(c.spec.Sandbox); fault != "" {
		return fmt.Errorf("%s%s: %w", containerizer.Refuses, fault, err)
	}
	// MachineFault misses a disk that was full for only a moment, so also check for ENOSPC. The task's downloads run in
	// other processes, so ENOSPC means that one of the agent's own small writes failed.
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%s%w", containerizer.Refuses, err)
	}
	return err
}
