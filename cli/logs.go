package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/encoding/logblock"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const logsHelp = `Prints the output of a job or a task, or another file in its sandbox. On a terminal it prints both streams, and
elsewhere only standard output. The agent keeps the sandbox for a while after the task has ended.

TASK is a job, a task's name, an ID, or the beginning of an ID. If several tasks have the name, as those of a job do, it means the newest
running one, or else the newest that has ended. With --all, or for a group of jobs such as shop/, it prints all instances, and each line
begins with the job and the index. A job with parameters means all of its dispatches. On a terminal, control sequences other than colors
are shown as text.

With -f it prints new output, even if the agent or the master restarts in between. It follows a task until that ends. It follows a job
through crashes and updates, until the job is stopped or its run has ended.

With --since, --until, --grep or -t, it searches both streams of every instance that an agent still has, and merges the lines by
time. That includes earlier releases and purged jobs. The exit code is 1 if a machine doesn't answer.

These need the job scheduler:

  mezzo logs -f --all web
  mezzo logs --previous web
  mezzo logs --index 7 sweep
  mezzo logs --task proxy shop/web`

type logs struct {
	framework, file           string
	lines                     int
	follow, stderr, both, all bool

	cmd    *cobra.Command
	client *client.Client
	jobs   jobLookup
	labels labels
	params url.Values // for searches
	// found is set once the master or the scheduler has named a task.
	found bool
}

func newLogs(o *Options) *cobra.Command {
	l := &logs{}
	l.cmd = &cobra.Command{
		Use: "logs TASK", Short: "Print the output of a job or a task", GroupID: "work", Args: Args(cobra.ExactArgs(1)), Long: logsHelp,
		Example: "  mezzo logs web\n  mezzo logs -f web\n  mezzo logs --stderr web\n  mezzo logs --both -n 20 web\n" +
			"  mezzo logs --file data/report.txt web\n  mezzo logs shop/ --since 7d --grep Traceback -C 20 -t",
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			if err := l.checkFlags(); err != nil {
				return err
			}
			if l.client, err = o.Client(); err != nil {
				return err
			}
			defer l.client.Close()
			if err = l.run(cmd.Context(), a[0]); l.follow && cmd.Context().Err() != nil {
				return nil //nolint:nilerr // Ctrl-C ends the output
			}
			return l.jobs.explain(cmd.Context(), l.client, err)
		},
	}
	f := l.cmd.Flags()
	f.BoolVarP(&l.follow, "follow", "f", false, "print new output until the task or the job ends")
	f.BoolVarP(&l.all, "all", "a", false, "print all instances of the job, and all of their tasks")
	f.BoolVar(&l.stderr, "stderr", false, "print standard error instead of standard output")
	f.BoolVar(&l.both, "both", false, "print both standard output and standard error, in order")
	f.IntVarP(&l.lines, "lines", "n", -1, "`NUMBER` of lines from the end of each file, or -1 for all")
	f.StringVar(&l.file, "file", "stdout", "`FILE` in the sandbox to print")
	f.StringVar(&l.framework, "framework", "", "`NAME` or ID of the task's framework, if several frameworks have a task with that name")
	l.jobs.addFlags(l.cmd, o)
	l.addSearchFlags()
	return l.cmd
}

func (l *logs) checkFlags() (err error) {
	if l.both && (l.stderr || l.cmd.Flags().Changed("file")) {
		return UsageError{errors.New("--both prints stdout and stderr; leave out --stderr and --file")}
	}
	if l.stderr {
		l.file = "stderr"
	} else if _, terminal := screen(l.cmd.OutOrStdout()); !l.cmd.Flags().Changed("file") && (terminal || l.searches()) {
		l.both = true
	}
	if l.searches() && (l.follow || !l.readsOutput()) {
		return UsageError{errors.New("a search reads what stdout and stderr have so far; leave out --follow and --file")}
	}
	if l.params, err = l.searchParams(); err != nil {
		return err
	}
	return l.jobs.checkFlags(l.framework)
}

func (l *logs) readsOutput() bool { return l.file == "stdout" || l.file == "stderr" }

func (l *logs) run(ctx context.Context, ref string) error {
	if l.searches() {
		return l.search(ctx, ref)
	}
	err := l.printOrFollow(ctx, ref)
	unknown := errors.Is(err, client.ErrNotFound) || leader.IsStatus(err, http.StatusNotFound)
	if !unknown || l.found || l.follow || !l.readsOutput() || !l.agentsCanChoose() {
		return err
	}
	var all answers // agents keep the output for longer than the master and the scheduler remember the task
	defer all.close()
	if l.askAgents(ctx, ref, &all) != nil || len(all.principals()) == 0 {
		return errors.Join(err, all.failure())
	}
	return l.printSearch(ref, all)
}

func (l *logs) printOrFollow(ctx context.Context, ref string) error {
	if l.jobs.needsScheduler() || strings.HasSuffix(ref, "/") {
		if l.follow {
			return l.followJob(ctx, l.jobs.query(ref))
		}
		return l.printJob(ctx, ref)
	}
	found, err := l.jobs.find(ctx, l.client, ref, l.framework)
	if errors.Is(err, errGroup) {
		return l.printOrFollow(ctx, ref+"/")
	} else if err != nil {
		return err
	}
	if !l.follow {
		err = l.print(ctx, found.sandbox, "")
		sayWhich(l.cmd, found.task, found.among) // printed last, so that it doesn't scroll away
		return err
	}
	if found.among == 0 {
		return l.followJob(ctx, l.jobs.query(ref))
	}
	sayWhich(l.cmd, found.task, found.among)
	if job, team := jobOf(found.task); namesJob(ref, job) && !l.client.ByID {
		l.jobs.team = team
		q := l.jobs.query(job)
		q.From, q.FromFramework = found.task.GetTaskId().GetValue(), refOf(found.task).framework
		err := l.followJob(ctx, q)
		if !errors.As(err, new(notFollowedError)) { // if the scheduler returned no task, follow only the task found above
			return err
		}
	}
	return l.followTask(ctx, found)
}

// readers returns a reader for each file to print. Output is line-buffered only if there's a label or more than one file.
func (l *logs) readers(sandbox *client.Sandbox, label string, lines int) (all []fileReader) {
	files, out := []string{l.file}, l.cmd.OutOrStdout()
	if l.both {
		files = []string{"stdout", "stderr"}
	}
	for _, file := range files {
		r := fileReader{sandbox: sandbox, file: file, lines: lines}
		switch {
		case label != "":
			w := l.labels.writer(out, Escape(label))
			r.to, r.flush = w, w.flush
		case l.both:
			w := wholeLines(out, "")
			r.to, r.flush = w, w.flush
		default:
			r.to, r.flush = escaped(out)
		}
		all = append(all, r)
	}
	return all
}

func (l *logs) print(ctx context.Context, sandbox *client.Sandbox, label string) error {
	l.found = true
	if l.both || label != "" && l.readsOutput() { // a search takes one request, and reading a file takes at least four
		all := answers{{"the agent", sandbox.Search(ctx, l.params)}}
		defer all.close()
		if len(all.principals()) > 0 || errors.Is(all[0].Err, client.ErrSilent) { // otherwise, reading the files finds the reason
			if label != "" {
				label = l.labels.label(l.cmd.OutOrStdout(), Escape(label))
			}
			return l.printBlocks(all, func(logblock.Block) string { return label })
		}
	}
	for _, r := range l.readers(sandbox, label, l.lines) {
		if err := r.print(ctx); err != nil {
			return err
		}
	}
	return nil
}

// printJob prints the output of each of a job's tasks in turn. If a task's sandbox is gone, it continues with the next task.
func (l *logs) printJob(ctx context.Context, ref string) error {
	var failures []error
	err := l.jobs.each(ctx, l.jobs.query(ref), func(t jobtask.Task) error {
		l.labels.width = t.Width
		err := l.print(ctx, fromScheduler(l.client, t).sandbox, t.Label)
		if errors.Is(err, syscall.EPIPE) {
			return err
		}
		failures = append(failures, err)
		return nil
	})
	return cmp.Or(err, errors.Join(failures...))
}

// followTask follows one task until the master says that it has ended.
func (l *logs) followTask(ctx context.Context, found foundTask) error {
	endProgress(l.cmd)
	files, ctx := errgroup.WithContext(ctx)
	done := ended(ctx, l.client, found.task)
	for _, r := range l.readers(found.sandbox, "", l.lines) {
		files.Go(func() error {
			return r.follow(ctx, done, func(err error) {
				fmt.Fprintln(l.cmd.ErrOrStderr(), "mezzo: output interrupted; waiting for the agent:", escapeLines(err.Error()))
			})
		})
	}
	return files.Wait()
}

// ended returns a channel that is closed when the task has ended or the master has forgotten it.
func ended(ctx context.Context, c *client.Client, task *mesos.Task) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = c.AwaitEnd(ctx, task, nil)
	}()
	return done
}
