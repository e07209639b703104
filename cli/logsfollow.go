package cli

import (
	"context"
	"errors"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/jobtask"
)

// notFollowedError means that the request to the scheduler failed before it returned any task.
type notFollowedError struct{ error }

// jobFollower implements `mezzo logs -f` for a job. The scheduler tells it when tasks start and end.
type jobFollower struct {
	*logs

	copying copiers
	open    map[string]openTask // the tasks that haven't ended, by ID
	began   bool
}

type openTask struct {
	ended chan struct{}
	// printed has one channel per file. Each is closed once the file's last line is printed.
	printed []<-chan struct{}
}

func (l *logs) followJob(ctx context.Context, q jobtask.Query) error {
	q.Follow = true
	endProgress(l.cmd)
	f := &jobFollower{logs: l, open: map[string]openTask{}}
	ctx = f.copying.begin(ctx, l.cmd)
	err := l.jobs.each(ctx, q, func(t jobtask.Task) error {
		if !f.began && l.isHidden(ctx, t) { // fail now, or we'd wait for an unreadable file until the task ends
			return errOnlyJob
		}
		f.handle(ctx, t)
		return nil
	})
	if err != nil && !f.began {
		err = notFollowedError{err}
	}
	return f.copying.wait(ctx, err)
}

// isHidden reports whether the user may see a task's job, but not the task itself.
func (l *logs) isHidden(ctx context.Context, t jobtask.Task) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // don't wait long: the file readers handle an unreachable agent
	defer cancel()
	_, _, err := fromScheduler(l.client, t).sandbox.Read(ctx, l.file, 0)
	return errors.Is(l.jobs.explain(ctx, l.client, err), errOnlyJob)
}

func (f *jobFollower) handle(ctx context.Context, t jobtask.Task) {
	one, known := f.open[t.ID]
	if !known && !t.Ended && len(f.open) == maxTailed {
		warnf(f.cmd, "skipping %s until it has ended: the limit is %d tasks", t.ID, maxTailed)
		return
	}
	if !known {
		one = f.start(ctx, t)
		f.open[t.ID] = one
	}
	if !t.Ended {
		return
	}
	close(one.ended)
	delete(f.open, t.ID)
	// Wait for the last lines, so that they come before the next instance's lines, and so that ended tasks are read one at a time.
	if t.Label == "" || !known {
		for _, printed := range one.printed {
			<-printed
		}
	}
}

func (f *jobFollower) start(ctx context.Context, t jobtask.Task) openTask {
	lines := f.lines
	if t.New {
		lines = -1
	}
	if t.Label == "" && f.began {
		warnf(f.cmd, "the instance has ended; following %s", t.ID)
	}
	f.began, f.labels.width = true, t.Width
	one := openTask{ended: make(chan struct{})}
	for _, r := range f.readers(fromScheduler(f.client, t).sandbox, t.Label, lines) {
		one.printed = append(one.printed, f.copying.follow(ctx, t.ID, r, one.ended))
	}
	return one
}
