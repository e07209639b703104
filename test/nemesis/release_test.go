//go:build linux

package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	projectGroup = "app/"
	// projectInstances is the sum of the services' counts in testdata/project/app.hcl.
	projectInstances = 3
	releasesLane     = "releases"
	historyLane      = "history of releases"
	// comparisonsLane has the comparisons of the current release with what the instances run.
	comparisonsLane = "checks of releases"
)

// releases is a team that keeps deploying a project with a migration and two services. Each deployment has a Git commit of its own,
// which both the history and the instances name.
type releases struct {
	*game

	project *project
	// flaws has the job that fails in each bad commit.
	flaws sync.Map
	// finished is set once a release has succeeded after the last fault, and all its instances have reported.
	finished atomic.Bool
}

// command is a rollback, or else the deployment of a new commit. flaw names the job that fails in that commit, if any.
type command struct {
	rollback bool
	flaw     string
}

// outcome is the result of a command. receipt is empty if the command has got no answer.
type outcome struct {
	commit  string
	receipt job.Receipt
	err     error
}

// releaseCycle lists the commands that run together. The first one has a head start, until its migration runs.
func releaseCycle() [][]command {
	good, rollback := command{}, command{rollback: true}
	badMigration, badAPI, badWorker := command{flaw: "app/migrate"}, command{flaw: "app/api"}, command{flaw: "app/worker"}
	return [][]command{
		{good, good}, {badAPI}, {good, rollback}, {badMigration}, {good, good, good}, {rollback}, {badWorker, good}, {good, badAPI},
	}
}

func (r *releases) start() {
	r.project.listen()
	r.client(r.keepReleasing)
}

func (r *releases) keepReleasing(ctx context.Context) {
	deployOnce := func() error { return r.release(ctx, []command{{}}) }
	persist(ctx, deployOnce)
	cycle := releaseCycle()
	for n := 0; r.pause(time.Second); n++ {
		_ = r.release(ctx, cycle[n%len(cycle)]) // it may be bad, or a fault may make it fail
	}
	persist(ctx, deployOnce)
	r.finished.Store(true)
}

// release runs some commands, waits until their releases have ended, and checks the result. It returns nil only if all commands have
// succeeded, and all instances have reported the current release.
func (r *releases) release(ctx context.Context, commands []command) error {
	outcomes := r.runTogether(ctx, commands)
	var h api.History
	persist(ctx, func() (err error) {
		from := r.now()
		h, err = r.settledHistory(ctx, outcomes)
		r.note(historyLane, from, err)
		return err
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.checkHistory(h)
	from := r.now()
	err := r.compare(ctx, h)
	r.note(comparisonsLane, from, err)
	for _, o := range outcomes {
		r.checkOutcome(o, h)
		err = errors.Join(err, o.err)
	}
	return err
}

func (r *releases) runTogether(ctx context.Context, commands []command) []outcome {
	outcomes, migrations := make([]outcome, len(commands)), r.project.countMigrations()
	var running sync.WaitGroup
	for n, c := range commands {
		if n == 1 {
			poll(ctx, commandTime, func() bool { return r.project.countMigrations() > migrations })
		}
		running.Go(func() {
			from := r.now()
			outcomes[n] = r.run(ctx, c)
			r.note(releasesLane, from, outcomes[n].err)
		})
	}
	running.Wait()
	return outcomes
}

// poll waits for a condition, and reports whether it was met in time.
func poll(ctx context.Context, limit time.Duration, met func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for !met() {
		if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

func (r *releases) run(ctx context.Context, c command) (o outcome) {
	args := []string{"job", "rollback", projectGroup}
	if !c.rollback {
		var dir string
		if dir, o.commit, o.err = r.checkOut(); o.err != nil {
			return o
		}
		if c.flaw != "" {
			r.flaws.Store(o.commit, c.flaw)
		}
		args = []string{"job", "run", filepath.Join(dir, "app.hcl"), "--set", "commit=" + o.commit, "--set", "flaw=" + c.flaw}
	}
	var out string
	out, o.err = r.members[shop].mezzoWithin(ctx, recoveryTime, append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), &o.receipt); err != nil && o.err == nil {
		r.breach(releasesWhole, "mezzo job %s has printed no receipt: %v", args[1], err)
	}
	return o
}

// checkOut copies the project into a new Git repository, and returns its folder and commit.
func (r *releases) checkOut() (dir, commit string, err error) {
	if dir, err = os.MkdirTemp(r.dir, "app-"); err != nil {
		return "", "", err
	}
	git := exec.Command("sh", "-ec", `git init -q; git add .
		git -c user.name=shop-dev -c user.email=dev@shop.test commit -qm "$PWD"
		git rev-parse HEAD`)
	git.Dir, git.Env = dir, []string{systemPath}
	if err := os.CopyFS(dir, os.DirFS("testdata/project")); err != nil {
		return "", "", err
	}
	out, err := git.Output()
	if err != nil {
		return "", "", fmt.Errorf("commit the project: %w", err)
	}
	return dir, strings.TrimSpace(string(out)), nil
}

// settledHistory returns the project's history. It returns an error unless that has the outcomes' releases, and all releases have ended.
func (r *releases) settledHistory(ctx context.Context, outcomes []outcome) (h api.History, _ error) {
	out, err := r.members[shop].mezzo(ctx, "job", "history", projectGroup, "-o", "json")
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal([]byte(out), &h); err != nil {
		return h, err
	}
	for _, o := range outcomes {
		if number := o.receipt.Release.Number; number >= h.Releases.NextNumber() { // a replaced leader may answer with stale data
			return h, fmt.Errorf("the history lacks release %d", number)
		}
	}
	for _, release := range h.Releases {
		if release.UnderWay() || release.Phase == job.Pending {
			return h, fmt.Errorf("release %d is %s: %s", release.Number, release.Phase, release.Message)
		}
	}
	return h, nil
}

// checkHistory checks that no bad release has succeeded or is current, and that the last deployment has left a current release. Only a
// release that couldn't go back may leave none.
func (r *releases) checkHistory(h api.History) {
	for _, release := range h.Releases {
		if flaw, bad := r.flaws.Load(release.Commit); bad && (release.Phase == job.Succeeded || release.Number == h.Current) {
			r.breach(releasesWhole, "release %d counts as good, although its job %s always fails", release.Number, flaw)
		}
	}
	if last := h.Releases.Latest(); last != nil && last.Phase != job.Failed && h.Releases.Get(h.Current) == nil {
		r.breach(releasesWhole, "release %d has ended as %s, but no release is current", last.Number, last.Phase)
	}
}

// checkOutcome checks that a command has exited with 0 only if its release has succeeded.
func (r *releases) checkOutcome(o outcome, h api.History) {
	number := o.receipt.Release.Number // a repeated request changes nothing, so its receipt has no release
	succeeded := slices.ContainsFunc(h.Releases, func(release *job.Release) bool {
		return release.Phase == job.Succeeded && (number == 0 || release.Number == number) && (o.commit == "" || release.Commit == o.commit)
	})
	if o.err == nil && !succeeded {
		r.breach(releasesWhole, "the command for release %d (commit %.10q) has exited with 0, but the release hasn't succeeded", number, o.commit)
	}
}

// compare watches the instances for a while, and notes those that don't run the current release. It returns an error
// unless exactly the right instances have reported.
func (r *releases) compare(ctx context.Context, h api.History) error {
	const leastWatch, longestWatch = 3 * time.Second, 10 * time.Second // an instance reports once a second
	current, from := h.Releases.Get(h.Current), r.now()
	if current == nil {
		return errors.New("no release is current")
	}
	poll(ctx, longestWatch, func() bool { return r.now() > from+leastWatch && len(r.project.aliveAfter(from)) >= projectInstances })
	alive := r.project.aliveAfter(from)
	// The request of a command that has failed may still arrive, and begin another release.
	after, err := r.settledHistory(ctx, nil)
	if err != nil {
		return err
	}
	if after.Current != h.Current || after.Releases.NextNumber() != h.Releases.NextNumber() {
		return errors.New("the history has changed")
	}
	strays := slices.DeleteFunc(slices.Clone(alive), func(s sighting) bool { return s.commit == current.Commit })
	r.project.addStrays(strays, current.Number)
	if len(strays) > 0 || len(alive) != projectInstances {
		return fmt.Errorf("%d instances have reported, and %d of them don't run release %d", len(alive), len(strays), current.Number)
	}
	return nil
}

func (r *releases) judge() { r.project.judge() }

// whole doesn't wait for the release that is under way, so that the next fault can hit that at any step.
func (r *releases) whole(ctx context.Context, _ time.Duration) error {
	if err := r.succeeded(0, releasesLane, comparisonsLane); err != nil {
		return err
	}
	return errors.Join(serving(ctx, r.members[shop], "app/api", 2), serving(ctx, r.members[shop], "app/worker", 1))
}

func (r *releases) finish(context.Context) error {
	if !r.finished.Load() {
		stopped := r.now() // no request has begun since, so the error names each lane's last problem
		return errors.Join(errors.New("no release has been deployed and checked since the last fault"),
			r.succeeded(stopped, releasesLane), r.succeeded(stopped, historyLane), r.succeeded(stopped, comparisonsLane))
	}
	return r.project.migrationsEnded()
}
