package launcher

import (
	"context"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/logship"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
)

// shippers send the output of containers to the logger plugins.
type shippers []*logship.Shipper

func newShippers(c Config) (all shippers) {
	for name, to := range c.Loggers {
		all = append(all, logship.New(to, filepath.Join(c.WorkDir, "loggers", name), c.Logger.With("kind", "logger", "plugin", name)))
	}
	return all
}

// end lets the loggers finish a container in the background.
func (all shippers) end(c *container) error {
	for _, s := range all {
		s.End(c.id)
	}
	return nil
}

func (all shippers) wait() {
	for _, s := range all {
		s.Wait()
	}
}

// prepareLoggers starts to send a container's output. That can outlast the container.
func (l *Launcher) prepareLoggers(_ context.Context, c *container, _ *merged) error {
	for _, to := range l.shippers {
		s := &c.spec
		whose := logger.Container{ID: s.ID, Agent: s.Agent, Framework: s.Framework, Executor: s.Executor, Task: s.Task, Role: s.Role, Labels: s.Labels}
		if err := to.Follow(l.ctx, whose, s.Principal, s.Sandbox); err != nil {
			return err
		}
	}
	return nil
}

func (l *Launcher) recoverLoggers() {
	for _, s := range l.shippers {
		for _, id := range s.Recover(l.ctx) {
			if c := l.find(id); c == nil || c.reached(ended) {
				s.End(id)
			}
		}
	}
}
