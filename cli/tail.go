package cli

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// maxTailed is how many tasks `mezzo tail` reads at a time.
	maxTailed = 100
	// maxLabel is how many characters of a name come before each line.
	maxLabel = 40
)

// tail prints the ends of the files of several tasks.
type tail struct {
	framework, file string
	lines           int
	follow, stderr  bool

	cmd    *cobra.Command
	client *client.Client
	labels map[string]bool // those that have been used
	width  int             // of the longest
}

func newTail(o *Options) *cobra.Command {
	t := &tail{labels: map[string]bool{}}
	t.cmd = &cobra.Command{
		Use: "tail TASK...", Short: "Print the last lines of several tasks' output", GroupID: "work", Args: Args(cobra.MinimumNArgs(1)),
		Long: `Prints the end of the output of tasks, with the task's name before each line. TASK is a name, an ID, or the beginning of an ID.
A name means all running tasks that have it, and * in it stands for any text.

With -f it prints new lines, also of matching tasks that start later, until all of the tasks have ended. If a name
with * matches nothing yet, it waits.`,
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
	return t.cmd
}

func (t *tail) run(ctx context.Context, refs []string) error {
	tasks, err := t.find(ctx, refs)
	if err != nil {
		return err
	}
	if len(tasks) > maxTailed {
		return fmt.Errorf("%d tasks match, and the limit is %d; name fewer", len(tasks), maxTailed)
	}
	for _, task := range tasks {
		t.width = max(t.width, min(len(task.GetName()), maxLabel))
	}
	if t.follow {
		endProgress(t.cmd)
		return (&follower{tail: t, pattern: wildcards(refs...), open: map[taskRef]*followed{}}).run(ctx, tasks)
	}
	var failures []error
	for _, task := range tasks {
		sandbox, w := t.client.Sandbox(task), t.writer(task)
		offset, err := sandbox.LastLines(ctx, t.file, t.lines)
		if err == nil {
			_, err = sandbox.Copy(ctx, w, t.file, offset)
		}
		failures = append(failures, err, w.flush())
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
			task, among, err := t.client.FindNewestTask(ctx, ref, t.framework)
			if err != nil {
				return nil, err
			}
			sayWhich(t.cmd, task, among)
			some = append(some, task)
		}
		found = append(found, some...)
	}
	seen := map[taskRef]int{}
	return slices.DeleteFunc(found, func(task *mesos.Task) bool {
		seen[refOf(task)]++
		return seen[refOf(task)] > 1
	}), nil
}

// wildcards matches any of the texts. In them, * stands for anything.
func wildcards(texts ...string) *regexp.Regexp {
	parts := make([]string, len(texts))
	for i, s := range texts {
		parts[i] = strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(s, "*")), `\*`, ".*")
	}
	return regexp.MustCompile("(?s)^(" + strings.Join(parts, "|") + ")$")
}

func (t *tail) matches(pattern *regexp.Regexp, task *mesos.Task) bool {
	ref := refOf(task)
	named := !t.client.ByID && pattern.MatchString(task.GetName())
	return (t.framework == "" || t.framework == ref.framework) && (named || pattern.MatchString(ref.id))
}

// writer returns the output for a task. Its label is the task's name, or its ID if another task has that name.
func (t *tail) writer(task *mesos.Task) *lineWriter {
	name := text.Snip(Escape(task.GetName()), maxLabel, "…")
	if t.labels[name] {
		name = Escape(task.GetTaskId().GetValue())
	}
	t.labels[name] = true
	out, colors := t.cmd.OutOrStdout(), []text.Color{text.FgBlue, text.FgCyan, text.FgMagenta, text.FgGreen, text.FgYellow}
	label := paletteOf(out).paint(colors[len(t.labels)%len(colors)], fmt.Sprintf("%-*s | ", t.width, name))
	if _, ok := screen(out); ok {
		return &lineWriter{to: out, label: label, clean: withoutControls}
	}
	return &lineWriter{to: out, label: label}
}

// withoutControls defuses the control sequences with which a task could overwrite the lines of others.
func withoutControls(s string) string {
	return escapeLines(strings.ReplaceAll(harmless().ReplaceAllString(s, ""), "\r", ""))
}
