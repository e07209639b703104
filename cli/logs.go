package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const logsHelp = `Prints the standard output of a job or a task, or another file in its sandbox. The agent keeps the sandbox for a while after the task
has ended.

TASK is a job, a task's name, an ID, or the beginning of an ID. If several tasks have the name, as those of a job do, it means the newest
running one, or else the newest that has ended. With --all, or for a group of jobs such as shop/, it prints all instances, and each line
begins with the job and the index. A job with parameters means all of its dispatches. On a terminal, control sequences other than colors
are shown as text.

With -f it prints new output, even if the agent or the master restarts in between. It follows a task until that ends. It follows a job
through crashes and updates, until the job is stopped or its run has ended.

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
}

func newLogs(o *Options) *cobra.Command {
	l := &logs{}
	l.cmd = &cobra.Command{
		Use: "logs TASK", Short: "Print the output of a job or a task", GroupID: "work", Args: Args(cobra.ExactArgs(1)), Long: logsHelp,
		Example: "  mezzo logs web\n  mezzo logs -f web\n  mezzo logs --stderr web\n  mezzo logs --both -n 20 web\n  mezzo logs --file data/report.txt web",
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
	f.BoolVar(&l.both, "both", false, "print both standard output and standard error")
	f.IntVarP(&l.lines, "lines", "n", -1, "`NUMBER` of lines from the end of each file, or -1 for all")
	f.StringVar(&l.file, "file", "stdout", "`FILE` in the sandbox to print")
	f.StringVar(&l.framework, "framework", "", "`NAME` or ID of the task's framework, if several frameworks have a task with that name")
	l.jobs.addFlags(l.cmd, o)
	return l.cmd
}

func (l *logs) checkFlags() error {
	if l.both && (l.stderr || l.cmd.Flags().Changed("file")) {
		return UsageError{errors.New("--both prints stdout and stderr; leave out --stderr and --file")}
	}
	return l.jobs.checkFlags(l.framework)
}

func (l *logs) run(ctx context.Context, ref string) error {
	if l.jobs.needsScheduler() || strings.HasSuffix(ref, "/") {
		if l.follow {
			return l.followJob(ctx, l.jobs.query(ref))
		}
		return l.printJob(ctx, ref)
	}
	found, err := l.jobs.find(ctx, l.client, ref, l.framework)
	if errors.Is(err, errGroup) {
		return l.run(ctx, ref+"/")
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
	if l.stderr {
		files = []string{"stderr"}
	} else if l.both {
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
