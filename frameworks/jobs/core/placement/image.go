package placement

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Images records which agents probably have which images. It comes from the team's own instances, so it reveals nothing about other teams.
type Images map[imageOn]bool

type imageOn struct{ image, agent string }

// Add records which images the given instances use on their agents. It skips instances that haven't started.
func (im Images) Add(j *job.Job, instances []*job.Instance) {
	for _, i := range instances {
		if v := j.VersionOf(i); v != nil && !i.Started.IsZero() {
			for _, t := range v.Spec.Task.WithImages() {
				im[imageOn{t.ExactImage(), i.Agent}] = true
			}
		}
	}
}

// AllHave reports whether each of the given agents probably has all of a task's images.
func (im Images) AllHave(agents []string, task *job.Task) bool {
	return !slices.ContainsFunc(task.WithImages(), func(t *job.Task) bool {
		return t.MayRefresh() || slices.ContainsFunc(agents, func(agent string) bool { return !im[imageOn{t.ExactImage(), agent}] })
	})
}

func compareImages(a, b *Candidate) int { return step.Rank(a.lacksImage) - step.Rank(b.lacksImage) }

// AddPull launches an image pull task on this site, if it's meant for this agent and fits. It returns the task's resources, or zero.
// The task starts no process, so it needs only one resource: CPUs, memory or disk. That lets it run on a full agent or with a full quota.
func (s *Site) AddPull(task *job.Instance, v *job.Version) fleet.Amounts {
	if s.Agent.ID != task.Agent || s.Agent.Refusal != "" || len(s.Launches) >= maxLaunches {
		return fleet.Amounts{}
	}
	t := &v.Spec.Task
	const cpus, mem = job.MinExecutorCPUs, job.MinExecutorMem
	for _, size := range [][3]float64{{cpus, mem, 0}, {0, mem, 0}, {cpus, 0, 0}, {0, 0, job.PullDisk}} {
		t.CPUs, t.Mem, t.Disk, task.Address = size[0], size[1], size[2], s.Agent.Address
		need := fleet.NeedOf(t)
		if at := s.candidateIn(fleet.PoolsOf(&v.Spec), need); at.Room.Lacks(need) == "" {
			at.Room.Take(need, task.ID)
			s.Launches = append(s.Launches, Launch{Instance: *task, Version: v, Pool: at.Pool})
			return need.Amounts
		}
	}
	return fleet.Amounts{}
}
