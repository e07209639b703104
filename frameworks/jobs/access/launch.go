package access

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// foreseeTasks asks the master whether it would launch the jobs' tasks, and adds any refusals to the denied map. It
// asks with the team's credentials, not the caller's.
func (t *Team) foreseeTasks(ctx context.Context, runs []step, denied denials) error {
	for _, s := range runs {
		v := s.object.(*jobObject).version //nolint:forcetypeassert // onVersion always sets a *jobObject
		reasons, err := t.foreseeLaunch(ctx, v)
		if err != nil { // don't wrap err, or the caller would get a 401 or similar status that is about the team's credentials
			return fmt.Errorf("%w: ask the policies about the tasks of job %s: %s", job.ErrUnavailable, s.job, err.Error())
		}
		for _, reason := range reasons {
			denied.add(s.job, reason)
		}
	}
	return nil
}

// foreseeLaunch returns the reasons why an instance of the given version would be unable to start or to get its tokens.
func (t *Team) foreseeLaunch(ctx context.Context, v *job.Version) (reasons []string, _ error) {
	master := remoteauth.Checker{Config: remoteauth.Config{Masters: t.team.Masters, Unavailable: job.ErrUnavailable}}
	for _, q := range launchQuestions(t.team, v) {
		answer, err := master.Authorize(ctx, "", q)
		if err != nil {
			return nil, err
		}
		for n, d := range answer.Decisions {
			switch {
			case d.Allowed:
			case q.Action == authorizer.RunTask:
				reasons = append(reasons, "the master would refuse its tasks: "+reasonOf(d))
			default:
				audience := q.Objects[n]["audience"]
				reasons = append(reasons, fmt.Sprintf("its tasks wouldn't get a token for the audience %.200q: %s", audience, reasonOf(d)))
			}
		}
	}
	return reasons, nil
}

// launchQuestions returns what the policies are asked about an instance of a version: first about its tasks, then about their tokens.
func launchQuestions(t *scheduler.Team, v *job.Version) []remoteauth.Question {
	tasks, executor := t.Preview(v)
	if v.Spec.Task.GPUFraction > 0 {
		_, holder := job.HolderOf(&job.Instance{}, v)
		more, _ := t.Preview(holder)
		tasks = append(tasks, more...)
	}
	framework := t.FrameworkInfo()
	all := []remoteauth.Question{{Action: authorizer.RunTask, Framework: framework, Tasks: tasks, Executor: executor}}
	for _, task := range tasks {
		tokens := remoteauth.Question{Action: authorizer.IssueIdentity, Framework: framework, Tasks: []*mesos.TaskInfo{task}}
		for _, audience := range audiencesOf(task) {
			tokens.Objects = append(tokens.Objects, map[string]any{"audience": audience, "team": t.Name, "job": v.Spec.Name})
		}
		if len(tokens.Objects) > 0 {
			all = append(all, tokens)
		}
	}
	return all
}

const noRule = "no rule of the policies allows it"

func reasonOf(d remoteauth.Decision) string { return cmp.Or(d.Reason, noRule) }
