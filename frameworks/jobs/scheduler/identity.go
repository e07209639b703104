package scheduler

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// withClaims labels a task with its team and job. The master copies these labels into identity tokens, and loggers copy
// them into log records. A job can't set these labels itself.
func (t *Team) withClaims(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	info.Labels = withoutClaims(info.GetLabels())
	claims := labelsOf(map[string]string{team.TeamLabel: t.Name, team.JobLabel: l.Instance.Job})
	info.Labels = &mesos.Labels{Labels: slices.Concat(info.GetLabels().GetLabels(), claims.GetLabels())}
	return info
}

// withoutClaims removes the labels that name a team or a job. labels may be nil.
func withoutClaims(labels *mesos.Labels) *mesos.Labels {
	rest := slices.DeleteFunc(labels.GetLabels(), func(l *mesos.Label) bool { return l.GetKey() == team.TeamLabel || l.GetKey() == team.JobLabel })
	if len(rest) == 0 {
		return nil
	}
	return &mesos.Labels{Labels: rest}
}
