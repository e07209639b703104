package access

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/transfer"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/restic"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// StoredJobs returns what the policies would be asked if a team's jobs started again. The caller must have a Permit for Launches.
func StoredJobs(ctx context.Context, t *scheduler.Team) (all []group.StoredJob, _ error) {
	state := t.State()
	if len(state.Jobs()) == 0 {
		return nil, nil
	}
	subject, err := subjectOf(ctx, t)
	if err != nil { // don't wrap err, or the caller would get a status that is about the team's credentials
		return nil, fmt.Errorf("%w: ask the master who team %s is: %s", job.ErrUnavailable, t.Name, err.Error())
	}
	for _, j := range state.Jobs() {
		stored := group.StoredJob{Team: t.Name, Name: j.Name}
		for _, v := range startable(t.Name, state, j) {
			for _, q := range launchQuestions(t, v) {
				q.Subject = &subject
				text, err := json.Marshal(q)
				if err != nil {
					return nil, fmt.Errorf("describe job %s for the policies: %w", j.Name, err)
				}
				stored.Questions = append(stored.Questions, text)
			}
		}
		if len(stored.Questions) > 0 {
			all = append(all, stored)
		}
	}
	return all, nil
}

// subjectOf returns the groups and claims with which the scheduler launches a team's tasks.
func subjectOf(ctx context.Context, t *scheduler.Team) (who server.Principal, _ error) {
	response, err := t.Masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: "/auth/session"})
	if err != nil {
		return who, err
	}
	body, err := leader.Read(response)
	if err == nil {
		err = json.Unmarshal(body, &who)
	}
	return who, err
}

// startable returns the versions of a job that may start, including those that back up its volumes. A job that runs only
// once has none after its end.
func startable(team string, state *job.State, j *job.Job) []*job.Version {
	s := j.Spec()
	runsOnce := s.Type == job.Batch && s.Cron == nil && !s.IsParameterized() && !s.IsWorkspace()
	if j.Purge || runsOnce && !j.LastRun().Phase.Active() {
		return nil
	}
	all := []*job.Version{j.Current()}
	if released := state.Releases.Released(j); released != nil && released.Number != j.Current().Number {
		all = append(all, released)
	}
	for _, v := range s.Task.VolumeRefs() {
		if v.Backup == nil {
			continue
		}
		run := transfer.Run{
			Operation: job.Operation{ID: "plan", Kind: job.BackUpVolume},
			Copies:    []transfer.Copy{{Volume: job.LocalVolume{Name: v.NameFor(0)}}},
			Series:    &transfer.Series{Backup: *v.Backup, Owner: *s, Name: j.Name + "/0", Volume: v.NameFor(0)},
		}
		repository, _ := job.RepositoryIn(state.Secrets, v.Backup.Secret) // without one, the backup fails under any policies
		if backup, err := (restic.Task{Team: team, Run: run, Repository: repository}).Job(); err == nil {
			all = append(all, &job.Version{Spec: backup, ImageDefaults: true})
		}
	}
	return all
}
