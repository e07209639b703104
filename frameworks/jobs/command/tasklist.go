package command

import (
	"context"
	"encoding/json"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/tasklist"
	"github.com/mezzo-cluster/mezzo/internal/encoding/jobtask"
)

// newTasks returns a hidden helper command for `mezzo logs`, `mezzo tail` and `mezzo cp`. The helper exits when its stdin closes.
func (a *app) newTasks() *cobra.Command {
	var q tasklist.Query
	c := command(jobtask.Command+" JOB", "List a job's tasks for another command", "", func(ctx context.Context, args []string) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			cancel()
		}()
		q.Name = args[0]
		out := json.NewEncoder(os.Stdout)
		return tasklist.List(ctx, a.client, q, func(t jobtask.Task) error { return out.Encode(t) })
	})
	c.Hidden = true
	f := c.Flags()
	f.BoolVar(&q.All, "all", false, "list all instances and all of their tasks")
	f.BoolVar(&q.Results, "results", false, "list the successful instance of each index")
	f.BoolVar(&q.Previous, "previous", false, "list the previous instance")
	f.BoolVar(&q.Follow, "follow", false, "also list tasks when they start and end")
	f.IntVar(&q.Index, "index", tasklist.AnyIndex, "list only this index")
	f.StringVar(&q.Task, "task", "", "list only the tasks with this name")
	f.StringVar(&q.From, "from", "", "begin with this instance")
	f.StringVar(&q.FromFramework, "from-framework", "", "the framework of that instance")
	return c
}
