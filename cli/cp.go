package cli

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const cpHelp = `Copies a file or a folder into or out of a running task. Write the task's side as TASK:PATH. A relative PATH starts in
the task's working directory. If TO is a folder, the copy is made in it. If FROM ends with /., only its contents are copied.

Files are read and written as the task's user. The task's image needs sh and tar. To read a file in the sandbox without
them, or after the task has ended, use 'mezzo logs --file'.`

func newCp(o *Options) *cobra.Command {
	var framework string
	cmd := &cobra.Command{
		Use: "cp FROM TO", Short: "Copy files into or out of a task", GroupID: "work", Long: cpHelp, Args: Args(cobra.ExactArgs(2)),
		Example: "  mezzo cp web:/var/log/nginx logs\n  mezzo cp site.conf web:/etc/nginx/conf.d",
		RunE: func(cmd *cobra.Command, a []string) error {
			source, from := taskPath(a[0])
			target, to := taskPath(a[1])
			if (source == "") == (target == "") {
				return UsageError{errors.New("exactly one of FROM and TO must be TASK:PATH; start a local path that has a colon with ./")}
			}
			if slices.Contains(a, "-") {
				return UsageError{errors.New("cp can't use standard input or output; try `mezzo exec TASK -- cat FILE`, or write ./- for a file named -")}
			}
			c, err := o.Client()
			if err != nil {
				return err
			}
			defer c.Close()
			box, err := findContainer(cmd, c, cmp.Or(source, target), framework)
			if err != nil {
				return err
			}
			if source != "" {
				return box.Download(cmd.Context(), from, to, func(link string) {
					fmt.Fprintf(cmd.ErrOrStderr(), "mezzo: link %q not copied: it could lead out of the copy\n", link)
				})
			}
			return box.Upload(cmd.Context(), from, to)
		},
	}
	cmd.Flags().StringVar(&framework, "framework", "", frameworkFlagHelp)
	return cmd
}

// taskPath splits TASK:PATH. For a local path, task is empty.
func taskPath(text string) (task, path string) {
	task, path, found := strings.Cut(text, ":")
	if !found || task == "" || strings.ContainsAny(task, `/\`) || filepath.IsAbs(text) {
		return "", text
	}
	return task, cmp.Or(path, ".")
}
