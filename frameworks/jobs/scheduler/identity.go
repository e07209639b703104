package scheduler

import (
	"maps"
	"slices"
	"strconv"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// withClaims labels a task with its team and job. The master copies these labels into identity tokens, and loggers copy
// them into log records. A job can't set these labels itself.
func (t *Team) withClaims(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	info.Labels = t.withPeople(l, info.GetLabels())
	claims := labelsOf(map[string]string{team.TeamLabel: t.Name})
	info.Labels = &mesos.Labels{Labels: slices.Concat(info.GetLabels().GetLabels(), claims.GetLabels())}
	return info
}

// withPeople removes the labels that only the scheduler may set. It then adds those for the job, its version and its people.
// Executors get these labels too, because policies check an executor's labels when someone enters one of its tasks. labels may be nil.
func (t *Team) withPeople(l placement.Launch, labels *mesos.Labels) *mesos.Labels {
	people := map[string]string{
		team.TeamLabel: "", team.JobLabel: l.Instance.Job, team.AuthorLabel: l.Version.Author,
		team.OwnerLabel: l.Version.Owner, team.PersonLabel: l.Version.Spec.Person,
		team.VersionLabel: strconv.Itoa(l.Version.Number), team.ReleaseLabel: t.releaseOf(l),
	}
	rest := slices.DeleteFunc(labels.GetLabels(), func(l *mesos.Label) bool {
		_, reserved := people[l.GetKey()]
		return reserved
	})
	maps.DeleteFunc(people, func(_, name string) bool { return name == "" })
	return &mesos.Labels{Labels: append(rest, labelsOf(people).GetLabels()...)}
}

// releaseOf returns the number of the latest release that has a launch's version, or "".
func (t *Team) releaseOf(l placement.Launch) string {
	if l.Version.Number == 0 { // it isn't stored
		return ""
	}
	s := t.State()
	for _, r := range slices.Backward(s.Releases[s.Releases.Owner(l.Instance.Job)]) {
		if v := r.VersionOf(s.Job(l.Instance.Job)); v != nil && v.Revision == l.Version.Revision {
			return strconv.Itoa(r.Number)
		}
	}
	return ""
}
