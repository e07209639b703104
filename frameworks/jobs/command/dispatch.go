package command

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (a *app) newDispatch() *cobra.Command {
	d := job.Dispatch{Parameters: map[string]string{}}
	c := command("dispatch JOB [NAME=VALUE]...", "Run a job that has parameters", "mezzo job dispatch encode INPUT=talk.mov\nmezzo job dispatch encode INPUT=talk.mov HEIGHT=720 --detach",
		func(ctx context.Context, args []string) error {
			for _, arg := range args[1:] {
				name, value, found := strings.Cut(arg, "=")
				if _, repeated := d.Parameters[name]; repeated {
					return fmt.Errorf("the parameter %s appears twice", name)
				} else if !found || !utf8.ValidString(arg) {
					return fmt.Errorf("a parameter looks like NAME=VALUE, in UTF-8, not %q", arg)
				}
				d.Parameters[name] = value
			}
			r, err := a.client.Dispatch(ctx, args[0], d)
			if err != nil {
				return err
			}
			if err := a.show(r, func() {}); err != nil {
				return err
			}
			return a.follow(ctx, map[string]*goal{r.Job: {aim: aimRun, version: r.Version}})
		})
	c.Long = c.Short + `. Each dispatch is a batch job of its own, named
JOB/dispatch-ID, whose tasks get the values as environment variables. Waits until it has ended, and
exits with 1 unless it has succeeded.`
	c.Flags().StringVar(&d.ID, "id", "", "`ID` of the dispatch; if it still exists, nothing new starts (default: a random one)")
	return a.waiting(c)
}
