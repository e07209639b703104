package follower

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// Nothing signals that a daemon has reached the masters, so it polls: quickly until it has kept a revision, and then slowly.
	quickPoll, slowPoll = 50 * time.Millisecond, 500 * time.Millisecond
	// contactGrace is how long an agent without contact assumes that it has its machine's revision. It covers a failover.
	contactGrace = 10 * time.Second
	// workTimeout limits a check, a download, or a reload outside of an attempt.
	workTimeout = 5 * time.Minute

	unheard = "it hasn't heard yet which revision of the cluster's file it should have"
)

// follow returns ErrRestart, or ctx's error.
func (f *Follower) follow(ctx context.Context) error {
	asked := make(chan os.Signal, 1)
	notifyRestart(asked)
	defer signal.Stop(asked)
	for len(asked) == 0 {
		if err := f.step(ctx); err != nil {
			return err
		}
		pause := slowPoll
		if f.obstacle != nil || f.state.Trying != nil {
			pause = quickPoll
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
	f.reportChanging()
	return ErrRestart
}

// step does what is due. It returns nil or ErrRestart.
func (f *Follower) step(ctx context.Context) error {
	d := f.daemon.Load()
	if d != nil && f.document == nil {
		f.log, f.document = d.Log, replica.Decode[clusterfile.Document](d.Documents, replica.ClusterFile)
		f.overridden = f.compare(f.loaded).Overridden
	}
	if d != nil {
		f.listen(ctx, d)
	}
	if a := f.state.Trying; a != nil && !time.Now().Before(f.deadline) {
		f.giveUp(*a, errors.Join(fmt.Errorf("the revision wasn't confirmed within %s", a.Trial.Timeout), f.obstacle))
	}
	for f.loaded != f.state.Running() {
		if err := f.load(ctx, d); err != nil {
			return err
		}
	}
	if d == nil {
		return nil
	}
	f.publish(d)
	if f.state.Trying == nil && f.defaultsChanged() {
		f.log.Info("the defaults for this machine have changed")
		return ErrRestart
	}
	return nil
}

// shortenFiles makes the files from an earlier release's init say what the machine runs, once the cluster has its file for good.
// Only the agent may write to their folder. It looks again now and then, since the machine's other daemons may be behind.
func (f *Follower) shortenFiles(d clusterfile.Document) {
	if f.member.Daemon != clusterfile.Agent || d.Current.Number == 0 || len(d.Assignments) > 0 || time.Now().Before(f.nextShortening) {
		return
	}
	f.nextShortening = time.Now().Add(time.Minute)
	if err := f.member.ShortenFiles(); err != nil {
		f.log.Warn("files not shortened; `mezzo config show` says which of their lines apply", "error", err)
		f.nextShortening = time.Now().Add(24 * time.Hour)
	}
}

// listen acts on the document, if the daemon is in contact with the masters. The copy on disk may be outdated, and proves nothing.
func (f *Follower) listen(ctx context.Context, d *Daemon) {
	ctx, cancel := f.limit(ctx)
	defer cancel()
	if f.obstacle = d.Contact(ctx); f.obstacle != nil {
		return
	}
	var document clusterfile.Document
	if document, f.obstacle = f.document.Get(); f.obstacle != nil {
		return
	}
	want, sinceFailure := document.AssignmentOf(f.member.Machine), time.Since(f.lastFailure)
	if lease := document.Lease; lease != nil && time.Now().Before(lease.Until) && f.member.Daemon != clusterfile.Agent {
		sinceFailure = 0 // a command may be restarting another member of the quorum, so a retry has to wait
	}
	switch decide(f.state, want, sinceFailure) {
	case stay:
		f.shortenFiles(document)
	case try:
		f.try(ctx, d, attemptOf(want))
	case keep:
		if f.obstacle = f.save(clusterfile.State{Kept: want.Revision}); f.obstacle == nil {
			f.log.Info("revision of the cluster's file kept", "revision", want.Revision.Number)
		}
	case settle:
		f.warn(f.goBack(clusterfile.State{Kept: f.state.Kept}))
	}
	if f.loaded == f.state.Running() {
		f.answer(ctx, d, document.Proposal)
	}
	f.lastContact = time.Now()
}

// limit returns a context for work that must not delay the end of an attempt.
func (f *Follower) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if f.state.Trying != nil {
		return context.WithDeadline(ctx, f.deadline)
	}
	return context.WithTimeout(ctx, workTimeout)
}

// try begins an attempt. The daemon goes on working during downloads, and refuses a revision that it can't prepare.
func (f *Follower) try(ctx context.Context, d *Daemon, a clusterfile.Attempt) {
	f.log.Info("trying a revision of the cluster's file", "revision", a.Revision.Number, "trial", a.Trial.ID)
	f.reportChanging()
	a.Started = f.compare(a.Revision).Effect != replica.RestartDaemon
	next := f.state
	next.Trying = &a
	err := d.Prepare(ctx, a.Revision)
	if errors.Is(ctx.Err(), context.Canceled) {
		return // the daemon is stopping, which says nothing about the revision
	}
	if err == nil {
		err = f.save(next)
	}
	if err != nil {
		f.giveUp(a, err)
	}
	f.deadline = time.Now().Add(a.Trial.Timeout)
}

// compare returns what a change from the loaded revision takes. If that is unknown, a restart is always enough.
func (f *Follower) compare(to clusterfile.Revision) replica.SettingsCheck {
	c, err := f.member.Compare(f.loaded, to)
	if err != nil {
		return replica.SettingsCheck{Effect: replica.RestartDaemon}
	}
	return c
}

// load makes the process use the state's running revision, or returns ErrRestart. If a reload fails, the state goes back.
func (f *Follower) load(ctx context.Context, d *Daemon) error {
	to := f.state.Running()
	c := f.compare(to)
	if d == nil || c.Effect == replica.RestartDaemon {
		return ErrRestart
	}
	f.loaded, f.overridden = to, c.Overridden // even if the reload fails, since some plugins may have changed by then
	if c.Effect == replica.NoEffect {
		return nil
	}
	ctx, cancel := f.limit(ctx)
	defer cancel()
	switch err := d.Reload(ctx, to, c.Merged); {
	case err == nil:
	case f.state.Trying != nil:
		f.giveUp(*f.state.Trying, err)
	default:
		f.log.Warn("plugins not reloaded with the kept revision", "error", err)
		return ErrRestart
	}
	return nil
}

func (f *Follower) answer(ctx context.Context, d *Daemon, p *clusterfile.Proposal) {
	switch {
	case p == nil:
		f.check = nil
	case f.check == nil || f.check.Proposal != p.ID:
		f.check = shortCheck(d.Check(ctx, f.member, f.loaded, p.Revision))
		f.check.Proposal = p.ID
	}
}

// fail records why an attempt has ended, and makes the kept revision the running one. It returns an error if that isn't on disk.
func (f *Follower) fail(a clusterfile.Attempt, why error) error {
	f.log.Error("revision of the cluster's file failed; using the last confirmed one",
		"revision", a.Revision.Number, "confirmed", f.state.Kept.Number, "error", why)
	f.lastFailure = time.Now()
	return f.goBack(failed(f.state, a, clusterfile.Refusal(why).Problem))
}

// giveUp is like fail, for a daemon that goes on whether or not its disk works.
func (f *Follower) giveUp(a clusterfile.Attempt, why error) { f.warn(f.fail(a, why)) }

func (f *Follower) warn(saveErr error) {
	if saveErr != nil {
		f.log.Warn("state of the cluster's file not saved", "error", saveErr)
	}
}

// publish updates the results of Report and Lack.
func (f *Follower) publish(d *Daemon) {
	r := reportOf(f.member, f.state)
	r.Process, r.Check, r.Overridden = f.process, f.check, shortPaths(f.overridden)
	f.report.Store(&r)
	reason := unheard
	if document, err := f.document.Get(); err == nil && time.Since(f.lastContact) < contactGrace {
		reason = lack(f.state, document.AssignmentOf(f.member.Machine), document.Current)
	}
	if *f.lack.Swap(&reason) != reason && d.Hold != nil {
		d.Hold(reason)
	}
}
