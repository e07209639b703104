package machine

import (
	"context"
	"os"
)

// TryLock takes an exclusive lock that lasts until f is closed. It returns false if the file is already locked.
func TryLock(f *os.File) bool { return tryLock(f) }

// SchedulerAddress returns the Raft address of the machine's job scheduler, or "" if the machine has none.
func (m *Machine) SchedulerAddress() string {
	if r, _ := m.load(); r != nil && r.Kind == MasterKind {
		return r.at(groupPort)
	}
	return ""
}

// RelaunchScheduler stops and starts the job scheduler, even if ctx ends. Unlike Restart, it works for one of release 0.3.0.
func (m *Machine) RelaunchScheduler(ctx context.Context) error {
	ctx, s := context.WithoutCancel(ctx), delegate{newSupervisor(m)}
	if m.installed() && !s.anyRunning(ctx) {
		return systemctl(ctx, "restart", scheduler.unit())
	}
	if err := s.stop(ctx, scheduler); err != nil {
		return err
	}
	return s.start(ctx, scheduler)
}
