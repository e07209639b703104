package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
	"github.com/mezzo-cluster/mezzo/internal/turn"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// launchPatience is how long the task that runs restic may wait for free resources.
	launchPatience = 10 * time.Minute
	// progressPause is the interval for polling the restic task's progress.
	progressPause = time.Second
)

// backUp runs a backup.
func (o *operation) backUp(ctx context.Context) error {
	task, err := o.resticTask()
	if err != nil {
		return err
	}
	done, err := o.takeTurn(ctx, task.Repository)
	if err != nil {
		return err
	}
	defer done()
	if err := o.awaitCanceled(ctx); err != nil {
		return err
	}
	if task.Silent, err = o.silentMachines(ctx); err != nil {
		return err
	}
	o.result.Taken = time.Now().UTC()
	task.Taken = o.result.Taken
	name, id, err := o.snapshot(ctx)
	if err != nil {
		return err
	}
	if at := o.Copies[0].At; !o.Series.Live {
		if task.Digest, err = o.agent(at.Agent).digest(ctx, name, id); err != nil && !errors.Is(err, errNoDigests) {
			return fmt.Errorf("read the copy on %s: %w", at.Host, err)
		}
		_, _, values := parseDigest(task.Digest)
		task.HighestID = values["highest-id"]
	}
	out, err := o.runRestic(ctx, task, id)
	o.result.Snapshots = out.Snapshots
	o.addNote(out.Note)
	return err
}

func (o *operation) addNote(note string) { o.result.Note = strings.Trim(o.result.Note+"; "+note, "; ") }

// takeTurn waits for the team's other backups with the same secret, and then for any team's backups to the same repository.
// The password is part of the repository's key, so that a team can't hold up a repository that it couldn't lock anyway.
func (o *operation) takeTurn(ctx context.Context, r job.Repository) (done func(), _ error) {
	doneInTeam, err := o.session.repositories.Take(ctx, o.Series.Secret, 1)
	if err != nil {
		return nil, err
	}
	all := cmp.Or(o.session.team.Repositories, new(turn.Lines))
	key := cmp.Or(r.Folder(), strings.TrimSuffix(r["RESTIC_REPOSITORY"], "/")) + "\n" + r["RESTIC_PASSWORD"]
	briefly, cancel := context.WithTimeout(ctx, operationPoll)
	defer cancel()
	doneInAll, err := all.Take(briefly, key, 1)
	if err != nil {
		if err = o.enter(ctx, job.StepQueued); err == nil {
			doneInAll, err = all.Take(ctx, key, 1)
		}
	}
	if err != nil {
		doneInTeam()
		return nil, err
	}
	return func() { doneInAll(); doneInTeam() }, nil
}

func (o *operation) resticTask() (restic.Task, error) {
	t := o.session.team
	repository, err := job.RepositoryIn(t.State().Secrets, o.Series.Secret)
	return restic.Task{Team: t.Name, Run: o.Run, Repository: repository, Networks: t.State().NetworksForBackups(&o.Series.Owner)}, err
}

// runRestic runs a restic job to its end. The job mounts the volume with the given ID, or a new volume if the ID is empty.
// If the job fails, the output has only Lengths.
func (o *operation) runRestic(ctx context.Context, task restic.Task, id string) (restic.Output, error) {
	spec, err := task.Job()
	if err != nil {
		return restic.Output{}, err
	}
	if err := o.tell(ctx, func(ts *transfer.Transfers) error { return ts.Launch(o.ID, spec, id) }); err != nil {
		return restic.Output{}, err
	}
	ended, err := o.awaitRun(ctx, task)
	if err != nil {
		return restic.Output{}, err
	}
	agent, framework := o.agent(ended.Agent), o.session.team.State().Framework
	out := restic.ReadOutput(agent.tail(ctx, framework, ended.ID, "stdout"))
	if ended.Phase == job.Succeeded {
		return out, nil
	}
	var stderr string
	if !ended.Started.IsZero() {
		stderr = agent.tail(ctx, framework, ended.ID, "stderr")
	}
	return restic.Output{Lengths: out.Lengths}, errors.New("restic: " + restic.Explain(ended.Message, stderr))
}

// silentMachines returns the machines that don't answer, and on which one of the team's backups may still run.
func (o *operation) silentMachines(ctx context.Context) (silent []job.Home, _ error) {
	var suspects []transfer.Suspect
	err := o.tell(ctx, func(ts *transfer.Transfers) error {
		suspects = ts.Suspects()
		return nil
	})
	answers := func(agent string) bool { // a task can be given up before the list of agents shows that its agent is gone
		_, err := o.agent(agent).list(ctx)
		return err == nil
	}
	for _, s := range suspects {
		if s.Agent != o.Copies[0].At.Agent && (s.Agent == "" || !answers(s.Agent)) {
			silent = append(silent, s.At)
		}
	}
	return silent, err
}

// awaitCanceled waits until the tasks of canceled backups with the same secret have ended, or are given up.
// A new one would remove their locks.
func (o *operation) awaitCanceled(ctx context.Context) error {
	same := func(s job.Secret) bool { return s.Repository && s.Name == o.Series.Secret }
	for {
		state := o.session.team.State()
		runs := func(j *job.Job) bool {
			task := &j.Spec().Task
			return task.Hostname != "" && slices.ContainsFunc(task.Secrets, same) && len(state.Instances(j.Name)) > 0
		}
		if !slices.ContainsFunc(state.Jobs(), runs) {
			return nil
		}
		if err := o.enter(ctx, job.StepQueued); err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, operationPoll); err != nil {
			return err
		}
	}
}

// awaitRun waits for the restic job's first instance to end, and returns that instance. Retries are ignored, because a
// retry would find the files that the first instance left behind.
func (o *operation) awaitRun(ctx context.Context, task restic.Task) (*job.Instance, error) {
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
			o.measure(ctx, task, state.Framework, instances[0])
			looked = time.Now()
		}
		if err := backoff.Sleep(ctx, operationPoll); err != nil {
			return nil, err
		}
	}
}

// measure records restic's progress. For a restore it uses the new volume's size, because older restic versions report no progress.
func (o *operation) measure(ctx context.Context, task restic.Task, framework string, i *job.Instance) {
	agent := o.agent(i.Agent)
	if o.Kind == job.RestoreVolume {
		volumes, _ := agent.list(ctx) // an error only affects the progress bar
		o.done.Store(volumes[o.Copies[0].Scratch].Used)
		return
	}
	out := restic.ReadOutput(agent.tail(ctx, framework, i.ID, "stdout"))
	if out.Progress.Total > 0 {
		o.done.Store(out.Progress.Done)
		o.total.Store(out.Progress.Total)
	}
	// This fails only if the operation has ended, which cancels ctx.
	_ = o.tell(ctx, func(ts *transfer.Transfers) error {
		if out.Awaited != nil {
			return ts.Wait(o.ID, task.DescribeWait(*out.Awaited))
		}
		return ts.Enter(o.ID, job.StepCopying)
	})
}
