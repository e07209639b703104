package cli

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/container/stdin"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// addConsole gives the task what -i and -t ask for. It comes after addImage and before addPairs.
func (f *runFlags) addConsole(t *mesos.TaskInfo) error {
	if f.console.tty {
		container(t).TtyInfo = terminalSize().Info()
		f.env = slices.Insert(f.env, 0, "TERM="+terminalType())
	} else if f.console.interactive {
		f.labels = append(f.labels, stdin.Label+"=true")
	}
	return nil
}

// attach connects the console to a running task.
func (r *taskRun) attach(ctx context.Context, task *mesos.Task, s *mesos.TaskStatus) {
	r.copying.Go(func() {
		box, err := r.client.Container(task)
		if err == nil {
			err = r.console.attach(ctx, box, box.Replay)
		}
		switch {
		case leader.IsStatus(err, http.StatusNotFound): // it has ended already
			r.follow(ctx, s)
		case errors.Is(err, errDetached):
			r.stop(client.ErrDetached)
		case err != nil && ctx.Err() != nil:
			r.complain("the output may be incomplete: %v", context.Cause(ctx))
		case err != nil:
			r.lose(err)
		}
	})
}

// lose kills a task that the console can't reach, because nobody could use it.
func (r *taskRun) lose(err error) {
	r.broken = err
	r.stop(err)
}
