package access

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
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
	tasks, executor := t.team.Preview(v)
	if v.Spec.Task.GPUFraction > 0 {
		_, holder := job.HolderOf(&job.Instance{}, v)
		more, _ := t.team.Preview(holder)
		tasks = append(tasks, more...)
	}
	launch := remoteauth.Question{Action: authorizer.RunTask, Framework: t.team.FrameworkInfo(), Tasks: tasks, Executor: executor}
	answer, err := master.Authorize(ctx, "", launch)
	if err != nil {
		return nil, err
	}
	for _, d := range answer.Decisions {
		if !d.Allowed {
			reasons = append(reasons, "the master would refuse its tasks: "+reasonOf(d))
		}
	}
	for _, task := range tasks {
		audiences := audiencesOf(task)
		if len(audiences) == 0 {
			continue
		}
		tokens := remoteauth.Question{Action: authorizer.IssueIdentity, Framework: launch.Framework, Tasks: []*mesos.TaskInfo{task}}
		for _, audience := range audiences {
			tokens.Objects = append(tokens.Objects, map[string]any{"audience": audience, "team": t.Name(), "job": v.Spec.Name})
		}
		if answer, err = master.Authorize(ctx, "", tokens); err != nil {
			return nil, err
		}
		for n, d := range answer.Decisions {
			if !d.Allowed {
				reasons = append(reasons, fmt.Sprintf("its tasks wouldn't get a token for the audience %.200q: %s", audiences[n], reasonOf(d)))
			}
		}
	}
	return reasons, nil
}

const noRule = "no rule of the policies allows it"

func reasonOf(d remoteauth.Decision) string { return cmp.Or(d.Reason, noRule) }
