// Package follower makes a master, an agent or a job scheduler follow the cluster's file. It tries the revision that the masters assign
// to the machine, keeps it once it's confirmed, and otherwise goes back. decision.go has the rules, and Daemon has the effects.
//
// It imports clusterfile and replica, and nothing of the host.
package follower

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

// RestartCode is the exit code of a daemon that asks to be started again at once. The systemd units have it, too.
const RestartCode = 75

// ErrRestart means that the process must exit with RestartCode.
var ErrRestart = errors.New("restarting with other settings")

const (
	// handOverTimeout is how long a leader waits for a successor before a restart.
	handOverTimeout = 5 * time.Second
	// stopTimeout is how long a daemon gets to stop for a restart. One that hangs in its start may never stop.
	stopTimeout = 20 * time.Second
)

// Daemon is what a Follower needs of a daemon that has started.
type Daemon struct {
	Log       *slog.Logger
	Documents *replica.Replica
	// Contact returns an error unless Documents is up to date from a leading master that the daemon can reach now.
	Contact func(context.Context) error
	// Check answers a proposal.
	Check func(ctx context.Context, m *clusterfile.Member, from, to clusterfile.Revision) replica.SettingsCheck
	// Prepare loads a revision, and downloads what it needs.
	Prepare func(context.Context, clusterfile.Revision) error
	// Reload gives the plugins with changes their blocks from a revision. A daemon without plugins doesn't need it.
	Reload func(context.Context, clusterfile.Revision, []replica.SettingChange) error
	// HandOver lets another daemon take the lead before a restart. It may be nil.
	HandOver func(context.Context)
	// Hold is called whenever the result of Follower.Lack changes. It may be nil.
	Hold func(reason string)
}

// Follower follows the cluster's file for one process. Its methods are safe for concurrent use. A daemon that was set up by hand has
// a nil Follower, whose methods do nothing.
type Follower struct {
	member  *clusterfile.Member
	process string
	daemon  atomic.Pointer[Daemon] // nil until it has started
	report  atomic.Pointer[replica.SettingsReport]
	lack    atomic.Pointer[string]
	trying  atomic.Bool

	// Only Run's goroutine uses the fields below.
	defaultsChanged func() bool
	log             *slog.Logger
	state           clusterfile.State
	document        *replica.Decoded[clusterfile.Document]
	// loaded is the revision that the process uses, and overridden is what the machine's own file overrides in it.
	loaded     clusterfile.Revision
	overridden []string
	check      *replica.SettingsCheck
	// deadline is when the attempt ends, if there is one.
	deadline, lastFailure, lastContact time.Time
	// nextShortening is the earliest time at which shortenFiles looks at the files again.
	nextShortening time.Time
	// obstacle says why the daemon hasn't got or saved a confirmation. It's nil if the masters simply haven't given one.
	obstacle error
}

// Run calls run, which must load the configuration at path, run the daemon until its context ends, and call Follow once the daemon has
// started. If Run returns ErrRestart, the daemon may not have stopped. log is used until the daemon has its own.
func Run(ctx context.Context, path string, log *slog.Logger, run func(context.Context, *Follower) error) error {
	member, err := clusterfile.MemberOf(path)
	if err != nil {
		return err
	}
	if member == nil {
		return run(ctx, nil)
	}
	f := &Follower{member: member, process: rand.Text(), log: log, obstacle: errors.New("it hasn't finished starting")}
	if err := f.begin(); err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- run(running, f)
		stop()
	}()
	if errors.Is(f.follow(running), ErrRestart) {
		f.stopDaemon(running, stop, ended)
		if ctx.Err() != nil { // somebody has meanwhile asked the daemon to stop
			return nil //nolint:nilerr // that is no failure
		}
		return ErrRestart
	}
	if err = <-ended; err == nil || ctx.Err() != nil || f.state.Trying == nil {
		return err
	}
	if saveErr := f.fail(*f.state.Trying, err); saveErr != nil {
		return errors.Join(err, saveErr)
	}
	return ErrRestart
}

// begin decides which revision this process starts with. It records the start first, since the process may not survive it.
func (f *Follower) begin() (err error) {
	if f.state, err = f.member.State(); err != nil {
		return err
	}
	f.lastFailure = time.Now()
	switch a := f.state.Trying; {
	case a == nil:
	case a.Started:
		err = f.fail(*a, errors.New("it crashed or was stopped before the revision was confirmed"))
	default:
		a.Started, f.deadline = true, time.Now().Add(a.Trial.Timeout)
		if err = f.save(f.state); err != nil {
			err = f.fail(*a, err)
		}
	}
	f.loaded, f.defaultsChanged = f.state.Running(), f.member.WatchDefaults()
	f.reportChanging()
	f.lack.Store(new(unheard))
	return err
}

func (f *Follower) stopDaemon(ctx context.Context, stop func(), ended <-chan error) {
	f.log.Info(ErrRestart.Error(), "revision", f.state.Running().Number)
	if d := f.daemon.Load(); d != nil && d.HandOver != nil {
		ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
		defer cancel()
		d.HandOver(ctx)
	}
	stop()
	select {
	case err := <-ended:
		if err != nil {
			f.log.Warn("daemon didn't stop cleanly", "error", err)
		}
	case <-time.After(stopTimeout):
		f.log.Warn("daemon hasn't stopped; restarting anyway")
	}
}

// Follow says that the daemon has started.
func (f *Follower) Follow(d Daemon) {
	if f != nil {
		f.daemon.Store(&d)
	}
}

// Trying reports whether the daemon runs a revision that it may have to go back from.
func (f *Follower) Trying() bool { return f != nil && f.trying.Load() }

// Lack says why an agent must get no new tasks. It returns "" if the agent has its machine's settings.
func (f *Follower) Lack() string {
	if f == nil {
		return ""
	}
	return *f.lack.Load()
}
