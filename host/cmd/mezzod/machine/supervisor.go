package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/telemetry"
	"github.com/mezzo-cluster/mezzo/internal/cluster/follower"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	restartDelay = 2 * time.Second
	// stopTimeout is how long a daemon gets to stop, before it's killed.
	stopTimeout = 30 * time.Second
)

// supervisor runs the daemons as children of this process, for --foreground. Like systemd, it restarts daemons that
// fail. A daemon that somebody has stopped stays down until another init or join asks for it.
//
// While a daemon runs, its supervisor holds a lock on the daemon's pid file. Another command, such as `leave`, checks
// that lock before it stops the daemon, so it never signals an unrelated process that has reused the ID.
type supervisor struct {
	machine  *Machine
	children sync.WaitGroup
	// kept is the set of daemons that are running, or about to be restarted.
	kept sync.Map
	// Once this channel is closed, no daemon is restarted.
	closed chan struct{}
}

func newSupervisor(m *Machine) *supervisor {
	return &supervisor{machine: m, closed: make(chan struct{})}
}

func (s *supervisor) pidFile(d daemon) string {
	return filepath.Join(s.machine.data, string(d)+".pid")
}

func (s *supervisor) logFile(d daemon) string {
	return filepath.Join(s.machine.data, "logs", string(d)+".log")
}

func (s *supervisor) start(ctx context.Context, d daemon) error {
	if s.running(ctx, d) {
		return nil
	}
	log := &lumberjack.Logger{Filename: s.logFile(d), MaxBackups: 3}
	wait, err := s.launch(d, log)
	if err != nil {
		return fmt.Errorf("start %s: %w", d.title(), err)
	}
	s.kept.Store(d, true)
	s.children.Go(func() {
		defer s.kept.Delete(d)
		defer log.Close()
		s.keep(context.WithoutCancel(ctx), d, log, wait)
	})
	return nil
}

// keep restarts a daemon each time it fails. It returns once the daemon exits cleanly, or is no longer needed.
func (s *supervisor) keep(ctx context.Context, d daemon, log *lumberjack.Logger, wait func() error) {
	failure := wait()
	for failure != nil && s.mayRestart(failure) {
		if asksForRestart(failure) {
			s.machine.say("Restarting %s with other settings.", d.title())
		} else {
			s.machine.say("Restarting %s (%v): %s.", d.title(), failure, s.whyEnded(ctx, d))
		}
		if wait, failure = s.launch(d, log); failure == nil {
			failure = wait()
		}
	}
	if failure == nil && s.needsDaemons() {
		s.machine.say("Not restarting %s, because it was stopped. To start it, run %s.", d.title(), s.machine.command("join --foreground"))
	}
}

func (s *supervisor) keeps(d daemon) bool {
	_, found := s.kept.Load(d)
	return found
}

func asksForRestart(failure error) bool {
	exit, exited := errors.AsType[*exec.ExitError](failure)
	return exited && exit.ExitCode() == follower.RestartCode
}

func (s *supervisor) mayRestart(failure error) bool {
	if !asksForRestart(failure) {
		select {
		case <-s.closed:
		case <-time.After(restartDelay):
		}
	}
	return s.needsDaemons()
}

func (s *supervisor) needsDaemons() bool {
	select {
	case <-s.closed:
		return false
	default:
	}
	r, err := s.machine.load()
	return err != nil || r != nil && (r.State == starting || r.State == member)
}

func (s *supervisor) launch(d daemon, log *lumberjack.Logger) (wait func() error, _ error) {
	program, arguments := "mezzod", []string{string(d)}
	if d == scheduler {
		program, arguments = "mezzo-jobs", []string{"job", "scheduler"}
	}
	cmd := exec.Command(config.Program(s.machine.programs, program), append(arguments, s.machine.configFile(d))...) //nolint:noctx // stop ends it
	cmd.Env = append(withoutLogin(os.Environ()), telemetry.OutputVariable+"="+log.Filename)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr, cmd.WaitDelay = childAttributes(), time.Second // don't hang if a plugin keeps the daemon's stdout open
	pid, err := s.claim(d)
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		_ = pid.Close()
		return nil, err
	}
	fmt.Fprintln(pid, cmd.Process.Pid)
	return func() error {
		defer pid.Close()
		defer os.Remove(pid.Name())
		if err := cmd.Wait(); cmd.ProcessState == nil || !cmd.ProcessState.Success() {
			return err
		}
		return nil
	}, nil
}

// claim creates a daemon's empty pid file, and returns it locked.
func (s *supervisor) claim(d daemon) (*os.File, error) {
	_ = os.Remove(s.pidFile(d)) // use a new file, because other processes may briefly lock the old one to check it
	file, err := os.OpenFile(s.pidFile(d), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return nil, err
	}
	for !tryLock(file) {
		time.Sleep(time.Millisecond)
	}
	return file, nil
}

// withoutLogin removes the variables that tell commands which cluster to use, and how to sign in or join.
func withoutLogin(environment []string) (rest []string) {
	for _, variable := range environment {
		if !strings.HasPrefix(variable, "MEZZO_") || strings.HasPrefix(variable, "MEZZO_VAR") {
			rest = append(rest, variable)
		}
	}
	return rest
}

func (s *supervisor) running(_ context.Context, d daemon) bool {
	file, err := os.Open(s.pidFile(d))
	if err != nil {
		return false
	}
	defer file.Close()
	return !tryShare(file)
}

func (s *supervisor) signal(ctx context.Context, d daemon, signal os.Signal) {
	text, _ := os.ReadFile(s.pidFile(d))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if pid <= 0 || !s.running(ctx, d) {
		return
	}
	if process, err := os.FindProcess(pid); err == nil {
		_, _ = process.Signal(signal), process.Release() // the daemon may have exited
	}
}

func (s *supervisor) stop(ctx context.Context, d daemon) error {
	s.signal(ctx, d, syscall.SIGTERM)
	for began := time.Now(); s.running(ctx, d); {
		if time.Since(began) > stopTimeout {
			s.signal(ctx, d, os.Kill)
		}
		if err := backoff.Sleep(ctx, poll/10); err != nil {
			return fmt.Errorf("stop %s: %w", d.title(), err)
		}
	}
	return nil
}

func (s *supervisor) dismissAgent(ctx context.Context) { s.signal(ctx, agent, leaveSignal) }

func (s *supervisor) whyEnded(_ context.Context, d daemon) string {
	const tail = 4 << 10
	log, _ := os.ReadFile(s.logFile(d)) // if the log is unreadable, still return its path
	return lastError(log[max(0, len(log)-tail):]) + "see " + s.logFile(d)
}

// wait blocks until ctx ends or all daemons have stopped. Meanwhile, it serves other commands' requests to start a daemon.
func (s *supervisor) wait(ctx context.Context) {
	for slices.ContainsFunc(allDaemons(), s.keeps) && backoff.Sleep(ctx, poll) == nil {
		for _, d := range allDaemons() {
			s.serveRequest(ctx, d)
		}
	}
}

// close stops the daemons that this supervisor started, even if ctx has ended. It leaves alone the daemons that a later command started.
func (s *supervisor) close(ctx context.Context) (err error) {
	close(s.closed)
	defer s.children.Wait()
	for _, d := range []daemon{scheduler, agent, master} { // the master is last, because the others talk to it
		if s.keeps(d) {
			err = errors.Join(err, s.stop(context.WithoutCancel(ctx), d))
		}
	}
	return err
}

func (s *supervisor) anyRunning(ctx context.Context) bool {
	return s.running(ctx, master) || s.running(ctx, scheduler) || s.running(ctx, agent)
}
