package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// launchPatience is how long the task that runs restic may wait for free resources.
	launchPatience = 10 * time.Minute
	// progressPause is the interval for polling the restic task's progress.
	progressPause = time.Second
)

// backUp runs a backup. It first waits for other backups to the same repository, because restic locks the repository while pruning.
func (o *operation) backUp(ctx context.Context) error {
	done, err := o.session.repositories.Take(ctx, o.Series.Secret, 1)
	if err != nil {
		return err
	}
	defer done()
	o.result.Taken = time.Now().UTC()
	_, id, err := o.snapshot(ctx)
	if err != nil {
		return err
	}
	out, err := o.runRestic(ctx, id)
	o.result.Snapshots = out.Snapshots
	o.result.Note = strings.Trim(o.result.Note+"; "+out.Note, "; ")
	return err
}

// restore restores a backup into a new volume while the jobs keep running on the old one. Then it switches them to the new volume.
func (o *operation) restore(ctx context.Context) error {
	c := o.Copies[0]
	agent := o.agent(c.At.Agent)
	if err := agent.checkCopies(ctx, c.Scratch); err != nil {
		return fmt.Errorf("ask %s: %w", c.At.Host, err)
	}
	out, err := o.runRestic(ctx, "")
	if err != nil {
		return err
	}
	for _, s := range out.Snapshots {
		o.result.Taken = s.Time
		o.result.Note = fmt.Sprintf("it has the backup %s from %s", s.ID, s.Time.Format("2006-01-02 15:04:05 MST"))
	}
	volumes, err := agent.list(ctx)
	if err != nil || volumes[c.Scratch].ID == "" {
		return fmt.Errorf("find the restored copy on %s: %w", c.At.Host, cmp.Or(err, errors.New("the agent doesn't list it")))
	}
	return o.replace(ctx, volumes[c.Scratch].ID)
}

// runRestic runs the operation's restic job to its end. The job mounts the volume with the given ID, or a new volume if the ID is empty.
func (o *operation) runRestic(ctx context.Context, id string) (restic.Output, error) {
	t := o.session.team
	repository, err := job.RepositoryIn(t.State().Secrets, o.Series.Secret)
	if err != nil {
		return restic.Output{}, err
	}
	spec, err := restic.Job(t.Name, o.Run, repository, o.result.Taken)
	if err != nil {
		return restic.Output{}, err
	}
	if err := o.tell(ctx, func(ts *transfer.Transfers) error { return ts.Launch(o.ID, spec, id) }); err != nil {
		return restic.Output{}, err
	}
	ended, err := o.awaitRun(ctx)
	if err != nil {
		return restic.Output{}, err
	}
	agent, framework := o.agent(ended.Agent), t.State().Framework
	if ended.Phase == job.Succeeded {
		return restic.ReadOutput(agent.tail(ctx, framework, ended.ID, "stdout")), nil
	}
	why := ended.Message
	if !ended.Started.IsZero() && !strings.Contains(why, job.RaiseMem) {
		why = cmp.Or(restic.ReadFailure(agent.tail(ctx, framework, ended.ID, "stderr")), why)
	}
	return restic.Output{}, errors.New("restic: " + strings.Replace(why, job.RaiseMem, "raise mem in the backup block", 1))
}

// awaitRun waits for the restic job's first instance to end, and returns that instance. Retries are ignored, because a
// retry would find the files that the first instance left behind.
func (o *operation) awaitRun(ctx context.Context) (*job.Instance, error) {
	var looked time.Time
	for began := time.Now(); ; {
		state := o.session.team.State()
		j, instances := state.Job(o.JobName()), state.Instances(o.JobName())
		switch {
		case j == nil || j.Stopped:
			return nil, fmt.Errorf("the job %s was stopped", o.JobName())
		case len(j.Ended) > 0:
			return j.Ended[0], nil
		case len(instances) == 0 && time.Since(began) > launchPatience:
			return nil, fmt.Errorf("restic couldn't start for %v: %s", launchPatience, j.Waiting)
		case len(instances) > 0 && time.Since(looked) >= progressPause:
			o.measure(ctx, state.Framework, instances[0])
			looked = time.Now()
		}
		if err := backoff.Sleep(ctx, operationPoll); err != nil {
			return nil, err
		}
	}
}

// measure records restic's progress. For a restore it uses the new volume's size, because older restic versions report no progress.
func (o *operation) measure(ctx context.Context, framework string, i *job.Instance) {
	agent := o.agent(i.Agent)
	if o.Kind == job.RestoreVolume {
		volumes, _ := agent.list(ctx) // an error only affects the progress bar
		o.done.Store(volumes[o.Copies[0].Scratch].Used)
	} else if p := restic.ReadOutput(agent.tail(ctx, framework, i.ID, "stdout")).Progress; p.Total > 0 {
		o.done.Store(p.Done)
		o.total.Store(p.Total)
	}
}
