package scheduler

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// withClaims labels a task with its team and job. The master copies these labels into identity tokens, and loggers copy
// them into log records. A job can't set these labels itself.
func (t *Team) withClaims(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	info.Labels = withPeople(l, info.GetLabels())
	claims := labelsOf(map[string]string{team.TeamLabel: t.Name})
	info.Labels = &mesos.Labels{Labels: slices.Concat(info.GetLabels().GetLabels(), claims.GetLabels())}
	return info
}

// withPeople removes the labels that only the scheduler may set. It then labels the job, and the people that the version names.
// Executors get these labels too, because policies check an executor's labels when someone enters one of its tasks. labels may be nil.
func withPeople(l placement.Launch, labels *mesos.Labels) *mesos.Labels {
	reserved := []string{team.TeamLabel, team.JobLabel, team.AuthorLabel, team.OwnerLabel, team.PersonLabel}
	rest := slices.DeleteFunc(labels.GetLabels(), func(l *mesos.Label) bool { return slices.Contains(reserved, l.GetKey()) })
	people := map[string]string{
		team.JobLabel: l.Instance.Job, team.AuthorLabel: l.Version.Author,
		team.OwnerLabel: l.Version.Owner, team.PersonLabel: l.Version.Spec.Person,
	}
	maps.DeleteFunc(people, func(_, name string) bool { return name == "" })
	return &mesos.Labels{Labels: append(rest, labelsOf(people).GetLabels()...)}
}
