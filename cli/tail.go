package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// maxTailed is how many tasks a command follows at a time.
const maxTailed = 100

// tail prints the ends of the files of several tasks.
type tail struct {
	framework, file string
	lines           int
	follow, stderr  bool

	cmd    *cobra.Command
	client *client.Client
	jobs   jobLookup
	labels labels
	// sandboxes has those of the tasks that the job scheduler has named.
	sandboxes map[taskRef]*client.Sandbox
}

func newTail(o *Options) *cobra.Command {
	t := &tail{sandboxes: map[taskRef]*client.Sandbox{}}
	t.cmd = &cobra.Command{
		Use: "tail TASK...", Short: "Print the last lines of several tasks' output", GroupID: "work", Args: Args(cobra.MinimumNArgs(1)),
		Long: `Prints the end of the output of tasks, with the task's name before each line. TASK is a name, an ID, or the beginning of an ID.
A name means all running tasks that have it, and * in it stands for any text. shop/ means the jobs of the group shop.
The name of a job that has ended means all instances of its last run.

With -f it prints new lines, also of matching tasks that start later, until all of the tasks have ended and their jobs will start
no others. If a name with * matches nothing yet, it waits.`,
		Example: "  mezzo tail web\n  mezzo tail -f 'web-*'\n  mezzo tail -n 100 --stderr web-1 web-2\n  mezzo tail -f --framework shop '*'",
		RunE: func(cmd *cobra.Command, refs []string) (err error) {
			if t.client, err = o.Client(); err != nil {
				return err
			}
			defer t.client.Close()
			if t.stderr {
				t.file = "stderr"
			}
			if err = t.run(cmd.Context(), refs); t.follow && cmd.Context().Err() != nil {
				return nil //nolint:nilerr // Ctrl-C ends the output
			}
			return err
		},
	}
	f := t.cmd.Flags()
	f.BoolVarP(&t.follow, "follow", "f", false, "print new lines until the tasks end")
	f.IntVarP(&t.lines, "lines", "n", 10, "`NUMBER` of lines from each task, or -1 for all")
	f.BoolVar(&t.stderr, "stderr", false, "print standard error instead of standard output")
	f.StringVar(&t.file, "file", "stdout", "`FILE` in the sandboxes to print")
	f.StringVar(&t.framework, "framework", "", "`NAME` or ID of the tasks' framework")
	t.jobs.addSchedulerFlag(t.cmd, o)
	return t.cmd
}

func (t *tail) run(ctx context.Context, refs []string) error {
	tasks, err := t.find(ctx, refs)
	if err != nil {
		return err
	}
	if len(tasks) > maxTailed && (t.follow || len(t.sandboxes) == 0) { // there is no way to name fewer of an ended job's tasks
		return fmt.Errorf("%d tasks match, and the limit is %d; name fewer", len(tasks), maxTailed)
	}
	for _, task := range tasks {
		t.labels.fit(task.GetName())
	}
	if t.follow {
		endProgress(t.cmd)
		return (&follower{tail: t, pattern: wildcards(refs...), open: map[taskRef]*followed{}, last: map[string]taskRef{}}).run(ctx, tasks)
	}
	var failures []error
	for _, task := range tasks {
		failures = append(failures, t.reader(task, t.lines).print(ctx))
	}
	return errors.Join(failures...)
}

// find returns the tasks that the arguments mean now.
func (t *tail) find(ctx context.Context, refs []string) (found []*mesos.Task, err error) {
	if t.framework, err = frameworkID(ctx, t.client, t.framework); err != nil {
		return nil, err
	}
	tasks, err := t.client.Tasks(ctx)
	if err != nil {
		return nil, err
	}
	for _, ref := range refs {
		pattern := wildcards(ref)
		some := slices.DeleteFunc(slices.Clone(tasks.Active), func(task *mesos.Task) bool { return !t.matches(pattern, task) })
		if len(some) == 0 && !(t.follow && strings.Contains(ref, "*")) {
			if some, err = t.findEnded(ctx, ref); err != nil {
				return nil, err
			}
		}
		found = append(found, some...)
	}
	seen := map[taskRef]int{}
	return slices.DeleteFunc(found, func(task *mesos.Task) bool {
		seen[refOf(task)]++
		return seen[refOf(task)] > 1
	}), nil
}

// findEnded returns what an argument means if it isn't the name of a running task: a job's last instances, or else the newest task.
func (t *tail) findEnded(ctx context.Context, ref string) ([]*mesos.Task, error) {
	task, among, err := t.client.FindNewestTask(ctx, ref, t.framework)
	var instances []*mesos.Task
	switch job, team := jobOf(task); {
	case t.framework != "" || t.client.ByID:
	case errors.Is(err, client.ErrNotFound):
		instances = t.instancesOf(ctx, ref, "")
	case among > 1 && namesJob(ref, job):
		instances = t.instancesOf(ctx, job, team)
	}
	if len(instances) > 1 || len(instances) == 1 && err != nil {
		return instances, nil
	}
	if err != nil {
		return nil, err
	}
	sayWhich(t.cmd, task, among)
	return []*mesos.Task{task}, nil
}

// instancesOf asks the job scheduler for the last task of each index. It returns none if there is no such job, or no scheduler.
func (t *tail) instancesOf(ctx context.Context, job, team string) (tasks []*mesos.Task) {
	lookup := t.jobs
	lookup.team = team
	_ = lookup.each(ctx, jobtask.Query{Name: job, Index: jobtask.AnyIndex, All: true}, func(instance jobtask.Task) error {
		found := fromScheduler(t.client, instance)
		found.task.Name = new(cmp.Or(instance.Label, instance.ID))
		tasks, t.sandboxes[refOf(found.task)] = append(tasks, found.task), found.sandbox
		return nil
	})
	return tasks
}

// wildcards matches any of the texts. In them, * stands for anything. The name of a job or a group matches the names of its tasks.
func wildcards(texts ...string) *regexp.Regexp {
	var parts []string
	for _, s := range texts {
		asJob := s
		if strings.HasSuffix(s, "/") {
			asJob += "*"
		}
		for _, name := range []string{s, client.TaskName(asJob)} {
			parts = append(parts, strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(name, "*")), `\*`, ".*"))
		}
	}
	return regexp.MustCompile("(?s)^(" + strings.Join(parts, "|") + ")$")
}

func (t *tail) matches(pattern *regexp.Regexp, task *mesos.Task) bool {
	ref := refOf(task)
	named := !t.client.ByID && pattern.MatchString(task.GetName())
	return (t.framework == "" || t.framework == ref.framework) && (named || pattern.MatchString(ref.id))
}

// reader returns the reader of a task's file. Its label is the task's name, or its ID if another task has that name.
func (t *tail) reader(task *mesos.Task, lines int) fileReader {
	name := snipLabel(task.GetName())
	if t.labels.has(name) {
		name = Escape(task.GetTaskId().GetValue())
	}
	w := t.labels.writer(t.cmd.OutOrStdout(), name)
	sandbox := cmp.Or(t.sandboxes[refOf(task)], t.client.Sandbox(task))
	return fileReader{sandbox: sandbox, file: t.file, lines: lines, to: w, flush: w.flush}
}
