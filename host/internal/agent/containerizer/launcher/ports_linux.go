package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// holdPorts starts a process that holds the agent's ports until the process with the given pid ends. It's for containers without a mezzo-init.
func (l *Launcher) holdPorts(pid int, start uint64) error {
	if pid == 0 || l.config.Ports == l.null {
		return nil
	}
	first, err := findProcess(pid, start, "")
	if first == nil || err != nil {
		return err
	}
	defer first.close()
	files := []uintptr{first.pidfd.Fd(), l.null.Fd(), l.null.Fd(), l.config.Ports.Fd()}
	p, err := forkProcess(l.config.InitPath, []string{initName, initproto.HoldArg}, initEnv, files, 0, "")
	if err != nil {
		return fmt.Errorf("hold the agent's ports: %w", err)
	}
	l.spawn(func() {
		defer p.close()
		_ = p.wait(l.ctx) // if the agent ends first, the process keeps running
	})
	return nil
}
