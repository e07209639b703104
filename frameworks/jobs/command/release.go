package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// release submits the jobs of some files. If they are in one group, they become its next release. dir is the files' folder.
func (a *app) release(ctx context.Context, dir string, s job.Submission) error {
	query := url.Values{"release": {"true"}}
	if job.GroupOf(s.Jobs[0].Name) != "" {
		query.Set("commit", commitOf(ctx, dir))
	}
	return a.change(ctx, "/v1/jobs?"+query.Encode(), s)
}

// commitOf returns the Git commit of a folder, or "" if it has none.
func commitOf(ctx context.Context, dir string) string {
	git := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*")
	git.Dir = dir
	commit, _ := git.Output() // it's empty without Git, or outside of a repository
	return strings.TrimSpace(string(commit))
}

func releasesPath(group string) string {
	return "/v1/releases/" + url.PathEscape(strings.TrimSuffix(group, "/"))
}

// rollBackGroup goes back to the release that the arguments name, as in "shop/ 7", or else to the good one before.
func (a *app) rollBackGroup(ctx context.Context, args []string) error {
	var h api.History
	if err := a.client.Get(ctx, releasesPath(args[0]), &h); err != nil {
		return err
	}
	args = append(args, strconv.Itoa(h.Previous)) // with a number, a repeated request doesn't go back twice
	return a.change(ctx, releasesPath(args[0])+"?back_to="+url.QueryEscape(args[1]), nil)
}

func (a *app) listReleases(ctx context.Context, group string) error {
	return fetch(ctx, a, releasesPath(group), func(h api.History) {
		printTable("RELEASE TIME BY COMMIT RESULT", h.Releases, func(r *job.Release) []any {
			result := resultOf(r)
			if r.Number == h.Current {
				result = "current; " + result
			}
			return []any{r.Number, clock(r.Time), cmp.Or(r.Author, "-"), cmp.Or(shortCommit(r.Commit), "-"), result}
		})
	})
}

func shortCommit(commit string) string {
	hash, _, dirty := strings.Cut(commit, "-")
	if hash = fmt.Sprintf("%.10s", hash); dirty {
		return hash + "-dirty"
	}
	return hash
}

// resultOf says how far a release has come, or how it has ended.
func resultOf(r *job.Release) string {
	text := map[job.Phase]string{
		job.Pending:     "waiting for " + r.Message,
		job.Running:     "deploying",
		job.Paused:      "waiting for `mezzo job promote`",
		job.Succeeded:   "deployed",
		job.RollingBack: fmt.Sprintf("failed, and is going back to release %d: %s", r.Fallback, r.Message),
		job.RolledBack:  fmt.Sprintf("failed, and went back to release %d: %s", r.Fallback, r.Message),
		job.Failed:      "failed: " + r.Message,
		job.Stopped:     "stopped: " + r.Message,
		job.Skipped:     "skipped: " + r.Message,
	}[r.Phase]
	if r.Restores != 0 {
		text += fmt.Sprintf(" (a rollback to release %d)", r.Restores)
	}
	if r.Restores == 0 && r.Phase == job.Succeeded && len(r.Jobs) == 1 && len(r.Versions) > 1 {
		text += " (only " + r.Jobs[0] + ")"
	}
	return job.OneLine(text)
}

// releaseWatch follows a release. Its verdict is the scheduler's: the jobs' statuses only show the progress.
type releaseWatch struct {
	*watch

	id job.ReleaseID
	// batch has the batch jobs that were seen. line is what was last said about the release.
	batch map[string]bool
	line  string
}

// followRelease shows the progress of a release until it has ended or waits for promotion. It then follows the runs of the batch jobs
// that aren't migrations, the unchanged services that are down, and the other jobs that restart, as for a secret. The release's result
// doesn't cover those.
func (a *app) followRelease(ctx context.Context, s job.Submission, receipt job.Receipt) error {
	w := &releaseWatch{watch: newWatch(a, goalsOf(s, receipt)), id: receipt.Release, batch: map[string]bool{}}
	if a.detach {
		err := a.follow(ctx, w.goals)
		w.say(fmt.Sprintf("accepted; to follow it: mezzo job history %s", w.id.Group))
		return err
	}
	r, err := w.await(ctx, func(r *job.Release) bool { return r.Phase != job.Pending })
	if err == nil && receipt.Queued {
		w.adopt(s, r)
	}
	if err == nil {
		r, err = w.await(ctx, func(r *job.Release) bool { return r.Phase != job.Running && r.Phase != job.RollingBack })
	}
	if err != nil {
		return err
	}
	if r.Phase != job.Succeeded && r.Phase != job.Paused {
		return releaseError(r)
	}
	w.look(ctx)
	w.say(resultOf(r))
	migrations := migrationsOf(s)
	maps.DeleteFunc(w.goals, func(name string, g *goal) bool {
		open := g.aim == aimRun || w.batch[name] || !g.down.IsZero() || !slices.Contains(r.Jobs, name)
		return !open || migrations[name]
	})
	return w.finish(ctx)
}

func migrationsOf(s job.Submission) map[string]bool {
	specs := make([]*job.Spec, len(s.Jobs))
	for n := range s.Jobs {
		specs[n] = &s.Jobs[n]
	}
	return job.Migrations(specs)
}

// await shows the progress until the release meets a condition.
func (w *releaseWatch) await(ctx context.Context, reached func(*job.Release) bool) (*job.Release, error) {
	for {
		var h api.History
		if err := poll(ctx, w.app.client, releasesPath(w.id.Group), &h); err != nil {
			return nil, fmt.Errorf("follow release %d: %w", w.id.Number, err)
		}
		r := h.Releases.Get(w.id.Number)
		switch {
		case r == nil:
			return nil, fmt.Errorf("%s: later releases have replaced the result of release %d", w.id.Group, w.id.Number)
		case reached(r):
			return r, nil
		case r.Phase == job.Running:
			w.look(ctx)
		case r.Phase == job.Pending:
			w.say(resultOf(r) + "; `mezzo job rollback` and `mezzo job stop` don't wait")
		default:
			w.say(resultOf(r))
		}
		if err := w.pause.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// adopt takes the goals from a release that had to wait, and so has got its versions only now.
func (w *releaseWatch) adopt(s job.Submission, r *job.Release) {
	if r.Versions == nil {
		return
	}
	for _, name := range r.Jobs {
		w.goals[name] = &goal{aim: aimOf(s, name), version: r.Versions[name]}
	}
	if r.Note != "" && w.app.output != "json" {
		say("Note: %s.", r.Note)
	}
}

// look shows the progress of each job once.
func (w *releaseWatch) look(ctx context.Context) {
	for _, name := range w.names() {
		s, _ := w.check(ctx, name) // what a job's failure means is for the release to say
		w.batch[name] = w.batch[name] || s.Type == job.Batch
	}
	w.showPulls(ctx)
}

func (w *releaseWatch) say(line string) {
	if line != w.line && w.app.output != "json" {
		say("%s: release %d: %s", w.id.Group, w.id.Number, line)
	}
	w.line = line
}

// releaseError returns the error for a release that hasn't succeeded.
func releaseError(r *job.Release) error {
	lines := []string{fmt.Sprintf("%s: release %d %s", r.Group, r.Number, resultOf(r))}
	if r.Phase == job.RolledBack && len(r.Migrated) > 0 {
		lines = append(lines, "These migrations have started, and weren't undone: "+strings.Join(r.Migrated, ", "))
	}
	if r.Phase == job.Failed && r.Fallback != 0 {
		lines = append(lines, fmt.Sprintf("To take the whole group back to release %d: mezzo job rollback %s", r.Fallback, r.Group))
	}
	if r.Culprit != "" {
		lines = append(lines, "To see its output: mezzo logs "+r.Culprit, "To see its errors: mezzo logs --stderr "+r.Culprit)
	}
	return errors.New(strings.Join(lines, "\n"))
}
