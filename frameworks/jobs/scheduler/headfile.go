package scheduler

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// headRound is how often the scheduler looks for heads with an outdated list of schedulers.
const headRound = 2 * time.Second

// watchHeads keeps job.HeadSchedulersFile up to date in the running heads. Otherwise, a head would lose the API once the
// schedulers of the time of its launch have been replaced. A new leader doesn't know what the heads have, and tells them all.
func (s *session) watchHeads(ctx context.Context) error {
	list, changed, told := s.team.schedulersFor(""), time.Now(), map[string]bool{}
	for {
		if err := backoff.Sleep(ctx, headRound); err != nil {
			return err
		}
		if now := s.team.schedulersFor(""); now != list {
			list, changed, told = now, time.Now(), map[string]bool{}
		}
		due := slices.DeleteFunc(s.team.headLists(changed), func(d *delivery) bool { return told[d.instance.ID] })
		problems := make([]error, len(due))
		var sending errgroup.Group
		sending.SetLimit(maxSyncWorkers)
		for n, d := range due {
			sending.Go(func() error {
				defer s.catchPanic(new(error))
				problems[n] = s.team.send(ctx, d)
				return nil
			})
		}
		_ = sending.Wait() // the errors are in problems
		for n, d := range due {
			refused := errors.As(problems[n], new(refusedError))
			told[d.instance.ID] = problems[n] == nil || refused
			if refused {
				s.team.Log.Info("cannot update a head's list of schedulers", "instance", d.instance.ID, "error", problems[n])
			}
		}
	}
}

// headLists returns a delivery of the list of schedulers for each running head that was launched before the given time.
func (t *Team) headLists(before time.Time) (all []*delivery) {
	state := t.State()
	for _, j := range state.Jobs() {
		if !slices.ContainsFunc(j.Versions, func(v *job.Version) bool { return v.Spec.IsHead() }) {
			continue
		}
		for i := range state.InstancesFrom(j.Name, 0) {
			if i.Phase != job.Running || i.Templated.Container == "" || i.Launched.After(before) || !followsSchedulers(j.TaskOf(i)) {
				continue
			}
			list := job.RenderedFile{Path: headPath(j.TaskOf(i), job.HeadSchedulersFile), Content: t.schedulersFor(i.Address)}
			all = append(all, &delivery{instance: i, files: []job.RenderedFile{list}})
		}
	}
	return all
}
