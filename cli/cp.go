package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
)

const cpHelp = `Copies a file or a folder into or out of a task. Write the task's side as TASK:PATH, where TASK can be a job. If TO is a folder,
the copy is made in it. If FROM ends with /., only its contents are copied.

In a running task, a relative PATH starts in the task's working directory, and files are read and written as the task's user. To copy
into a task, its image needs sh and tar.

If the task has ended, or its image has no tar, you can still copy out of its sandbox. A relative PATH then starts in the sandbox.

With --all, FROM is JOB:PATH, and each index of that batch job is copied into the folder TO/INDEX. If an index hasn't succeeded, or
its files can't be fetched, the command names the index, copies the others, and exits with 1.`

type copyCommand struct {
	framework string
	all       bool

	cmd    *cobra.Command
	client *client.Client
	jobs   jobLookup
}

func newCp(o *Options) *cobra.Command {
	c := &copyCommand{}
	c.cmd = &cobra.Command{
		Use: "cp FROM TO", Short: "Copy files into or out of a task", GroupID: "work", Long: cpHelp, Args: Args(cobra.ExactArgs(2)),
		Example: "  mezzo cp web:/var/log/nginx logs\n  mezzo cp site.conf web:/etc/nginx/conf.d\n  mezzo cp --index 7 sweep:results .\n" +
			"  mezzo cp --all sweep:score.json ../scores",
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			source, from, target, to := copySides(a[0], a[1])
			if (source == "") == (target == "") {
				return UsageError{errors.New("exactly one of FROM and TO must be TASK:PATH; start a local path that has a colon with ./")}
			}
			if slices.Contains(a, "-") {
				return UsageError{errors.New("cp can't use standard input or output; try `mezzo exec TASK -- cat FILE`, or write ./- for a file named -")}
			}
			if err := c.jobs.checkFlags(c.framework); err != nil {
				return err
			}
			if c.client, err = o.Client(); err != nil {
				return err
			}
			defer c.client.Close()
			if c.all {
				return c.downloadAll(cmd.Context(), source, from, to)
			}
			found, err := c.jobs.find(cmd.Context(), c.client, cmp.Or(source, target), c.framework)
			if err != nil {
				return err
			}
			sayWhich(cmd, found.task, found.among)
			if source != "" {
				return c.jobs.explain(cmd.Context(), c.client, c.download(cmd.Context(), found, from, to))
			}
			box, err := c.container(cmd.Context(), found)
			if err != nil {
				return c.jobs.explain(cmd.Context(), c.client, err)
			}
			return box.Upload(cmd.Context(), from, to)
		},
	}
	c.cmd.Flags().StringVar(&c.framework, "framework", "", frameworkFlagHelp)
	c.cmd.Flags().BoolVarP(&c.all, "all", "a", false, "copy from every index of a batch job, into a folder for each")
	c.jobs.addFlags(c.cmd, o)
	return c.cmd
}

func (c *copyCommand) container(ctx context.Context, found foundTask) (*client.Container, error) {
	if found.among > 0 {
		return c.client.Container(found.task)
	}
	ref := refOf(found.task)
	if framework.IsTerminal(found.task.GetState()) {
		return nil, fmt.Errorf("task %q has ended", ref.id)
	}
	return (&client.Client{Client: c.client.Client, ByID: true}).FindContainer(ctx, ref.id, ref.framework)
}

// download runs tar inside the task if it can, because that's the only way to reach files outside the sandbox.
func (c *copyCommand) download(ctx context.Context, found foundTask, from, to string) error {
	if !framework.IsTerminal(found.task.GetState()) {
		box, err := c.container(ctx, found)
		if err != nil {
			return err
		}
		err = box.Download(ctx, from, to, func(link string) {
			fmt.Fprintf(c.cmd.ErrOrStderr(), "mezzo: link %q not copied: it could lead out of the copy\n", link)
		})
		if err == nil || box.Has(ctx, "tar") {
			return err
		}
		warnf(c.cmd, "the task has no tar; copying from its sandbox")
	}
	return found.sandbox.Download(ctx, from, to, func(link string) {
		fmt.Fprintf(c.cmd.ErrOrStderr(), "mezzo: link %q not copied: it doesn't lead to a file in the sandbox\n", link)
	})
}

// copySides splits each argument into a task and a path. An argument such as shop/web:data is ambiguous, because shop/web
// could be a local path or a job in a group. It's treated as a job only if the other argument doesn't name a task.
func copySides(first, second string) (source, from, target, to string) {
	for _, notInTask := range []string{`/\`, `\`} {
		source, from = taskPath(first, notInTask)
		if target, to = taskPath(second, notInTask); source != "" || target != "" {
			break
		}
	}
	return source, from, target, to
}

// taskPath splits TASK:PATH. It returns an empty task for a local path, or if TASK contains any of the characters in notInTask.
func taskPath(text, notInTask string) (task, path string) {
	task, path, found := strings.Cut(text, ":")
	local := filepath.IsAbs(text) || strings.HasPrefix(text, "./") || strings.HasPrefix(text, "../")
	if !found || task == "" || strings.ContainsAny(task, notInTask) || local {
		return "", text
	}
	return task, cmp.Or(path, ".")
}
