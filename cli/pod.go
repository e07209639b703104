package cli

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const podHelp = `Runs the tasks in FILE as a task group: they start together on one agent, and share a network. If one of them fails,
the others are killed. Each line of output starts with the name of its task. Ctrl-C kills all of them.

  shared = ["data"]    # folders that all tasks have

  task "writer" {
    command = "date >data/now"
  }

  task "reader" {
    command = "sleep 1; cat data/now"
    mem     = 64
  }

The file can also have networks and constraints. A task can have command or args, image, cpus, mem, disk, gpus, env,
labels, uris and volumes. They mean the same as the flags of 'mezzo run'.

The exit code is that of the first task that fails, as for 'mezzo run'.`

func newPod(o *Options) *cobra.Command {
	var f runFlags
	run := &cobra.Command{
		Use: "run FILE", Short: "Run a group of tasks together", Long: podHelp, Args: Args(cobra.ExactArgs(1)),
		Example: "  mezzo pod run examples/pod.hcl",
		RunE: func(cmd *cobra.Command, a []string) error {
			job, err := readPod(a[0], &f, o.ownName(cmd.Context()))
			if err != nil {
				return UsageError{err}
			}
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			r := &taskRun{client: c, out: cmd.OutOrStdout(), err: cmd.ErrOrStderr(), quiet: f.quiet, wait: f.wait, done: make(chan struct{})}
			return r.run(cmd.Context(), &f, job)
		},
	}
	f.addIdentityFlags(run.Flags())
	run.Flags().BoolVar(&f.wait, "wait", false, "wait even if no agent in the cluster can run the tasks")
	run.Flags().BoolVarP(&f.quiet, "quiet", "q", false, "print only the tasks' output, and errors")
	pod := &cobra.Command{Use: "pod", Short: "Run task groups", GroupID: "work", Example: run.Example}
	pod.AddCommand(run)
	return pod
}

// nameOf returns the name of a group's task, and the ID of any other.
func (r *taskRun) nameOf(id *mesos.TaskID) string {
	for _, t := range r.job.Group.GetTaskGroup().GetTasks() {
		if t.GetTaskId().GetValue() == id.GetValue() {
			return t.GetName()
		}
	}
	return id.GetValue()
}

// labeled returns a writer that puts the name of a group's task before each line. Call flush at the end.
func (r *taskRun) labeled(to io.Writer, id *mesos.TaskID) (_ io.Writer, flush func()) {
	width := 0
	for _, t := range r.job.Group.GetTaskGroup().GetTasks() {
		width = max(width, len(t.GetName()))
	}
	if width == 0 {
		return to, func() {}
	}
	w := &lineWriter{to: to, label: fmt.Sprintf("%-*s | ", width, r.nameOf(id))}
	return w, func() { _ = w.flush() }
}

// lineWriter writes whole lines with a label, so that those of several tasks don't get mixed up. It breaks very long ones.
type lineWriter struct {
	to    io.Writer
	label string
	// clean changes the text before it's written. It may be nil.
	clean func(string) string
	rest  []byte
}

func (w *lineWriter) Write(data []byte) (int, error) {
	const longest = 64 << 10
	w.rest = append(w.rest, data...)
	end := bytes.LastIndexByte(w.rest, '\n') + 1
	if len(w.rest)-end >= longest {
		end = len(w.rest)
	}
	return len(data), w.send(end)
}

func (w *lineWriter) flush() error { return w.send(len(w.rest)) }

// send writes the first n bytes of the rest with a single call.
func (w *lineWriter) send(n int) error {
	text := string(w.rest[:n])
	if w.rest = w.rest[n:]; w.clean != nil {
		text = w.clean(text)
	}
	var out bytes.Buffer
	for line := range strings.Lines(text) {
		out.WriteString(w.label + strings.TrimSuffix(line, "\n") + "\n")
	}
	_, err := out.WriteTo(w.to)
	return err
}
