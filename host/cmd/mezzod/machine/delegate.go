package machine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// delegate controls the daemons when their supervisor runs in another process. It asks that supervisor to start each
// daemon, instead of starting the daemon itself. That way, stopping the supervisor still stops all daemons.
type delegate struct{ *supervisor }

// requestFile returns the path of the file that exists while a delegate waits for the supervisor to start d.
func (s *supervisor) requestFile(d daemon) string {
	return filepath.Join(s.machine.data, string(d)+".start")
}

func (s delegate) start(ctx context.Context, d daemon) error {
	if s.running(ctx, d) {
		return nil
	}
	if err := os.WriteFile(s.requestFile(d), nil, 0o600); err != nil {
		return fmt.Errorf("start %s: %w", d.title(), err)
	}
	defer os.Remove(s.requestFile(d))
	for began := time.Now(); exists(s.requestFile(d)) && !s.running(ctx, d); {
		if time.Since(began) > patience {
			return fmt.Errorf("the command that runs this machine hasn't started %s: %s", d.title(), s.whyEnded(ctx, d))
		}
		if err := backoff.Sleep(ctx, poll/10); err != nil {
			return err
		}
	}
	return nil
}

// serveRequest starts d if a delegate has asked for that. If d has failed, serveRequest leaves the restart to supervisor.keep.
func (s *supervisor) serveRequest(ctx context.Context, d daemon) {
	if !exists(s.requestFile(d)) || s.keeps(d) && !s.running(ctx, d) {
		return
	}
	defer os.Remove(s.requestFile(d))
	if s.keeps(d) || !s.needsDaemons() {
		return
	}
	s.machine.say("Starting %s again.", d.title())
	if err := s.start(ctx, d); err != nil {
		s.machine.say("Error: %v.", err)
	}
}

// startStopped asks the supervisor, which runs in another process, to start any stopped daemons. It waits until they're serving.
func (m *Machine) startStopped(ctx context.Context, o Options, p procedure, r *record, unlock func()) (Result, error) {
	m.services = delegate{newSupervisor(m)}
	if len(m.stopped(ctx, r)) == 0 {
		m.say("The machine is already running, in another process.")
		return m.resultOf(r), nil
	}
	m.say("Another process runs this machine. Asking it to start the daemons that have stopped.")
	o.Foreground = false // makes bringUp use its timeout, which is safe because the daemons belong to another process
	return m.bringUp(ctx, o, p, r, unlock)
}
