package core

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A version usually gets its digests before it's submitted. One that lacks some takes them from its instances: from the first that
// starts, or from those that were running already when the scheduler was upgraded.

// digestIn returns the digest of a task's image, or "" if its status has no valid one.
func digestIn(s *mesos.TaskStatus) string {
	for _, l := range s.GetLabels().GetLabels() {
		if l.GetKey() == jobproto.ImageDigestLabel && jobproto.IsDigest(l.GetValue()) {
			return l.GetValue()
		}
	}
	return ""
}

// answerIn returns what the last status of a task that has looked up an image says.
func answerIn(s *mesos.TaskStatus) pull.Answer {
	if s.GetState() == mesos.TaskState_TASK_FINISHED {
		return pull.Answer{Digest: digestIn(s)}
	}
	if _, cause, failed := strings.Cut(s.GetMessage(), pullonly.Failed); failed {
		return pull.Answer{Problem: cause, Failed: true}
	}
	return pull.Answer{Problem: cmp.Or(s.GetMessage(), s.GetState().String())}
}

// noteDigest handles the digest in the status of t, which is one of an instance's tasks. If the version or the run has none yet, it
// gets this one. If it has got another one since the launch, the instance is replaced.
func (c *Core) noteDigest(i *job.Instance, t *job.Task, s *mesos.TaskStatus) {
	e, digest := c.cache.Jobs[i.Job], digestIn(s)
	if digest == "" || !t.HasTag() || !job.Live(i) {
		return
	}
	run, wanted := e.LastRun(), t.ImageDigest
	ofRun := e.VersionOf(i).Spec.PullsEachRun(t)
	if ofRun {
		wanted = run.Digests[t.Image]
	}
	unknown := func(other *job.Instance) bool { return other != i && slices.Contains(e.Unpinned(other), t.Image) }
	switch {
	case wanted == digest, ofRun && i.Run != run.Number:
	case wanted != "":
		c.cache.DismissNow(i, job.Shorten("replaced, because its agent had another image for "+t.Image))
	case ofRun:
		run.Digests = job.Merge(run.Digests, job.Digests{t.Image: digest})
		c.cache.Touch(e)
	case !slices.ContainsFunc(e.Instances, unknown): // otherwise, see Surveyed
		c.cache.AddDigests(e, job.Digests{t.Image: digest})
	}
}

// Surveyed notes which images a job's instances run, by instance ID. A version that lacks a digest gets it once all of its running
// instances are known to agree. No instance is replaced.
func (c *Core) Surveyed(name string, running map[string]job.Digests) {
	e := c.cache.Jobs[name]
	if e == nil {
		return
	}
	found, mixed := commonDigests(e, running)
	if len(found) > 0 {
		c.cache.AddDigests(e, found)
	}
	if e.Mixed != mixed {
		e.Mixed = mixed
		c.cache.Touch(e)
	}
}

// commonDigests returns the digests on which a job's instances agree, and an image on which they don't, if there is one.
func commonDigests(e *cache.Entry, running map[string]job.Digests) (common job.Digests, mixed string) {
	common, open := job.Digests{}, map[string]bool{}
	for _, i := range e.Instances {
		for _, image := range e.Unpinned(i) {
			switch digest := running[i.ID][image]; {
			case !jobproto.IsDigest(digest):
				open[image] = true
			case cmp.Or(common[image], digest) != digest:
				open[image], mixed = true, max(mixed, image)
			default:
				common[image] = digest
			}
		}
	}
	maps.DeleteFunc(common, func(image, _ string) bool { return open[image] })
	return common, mixed
}

// withCurrentDigests returns the jobs of a release that has waited. Unless they pull, they keep the images that run when its turn comes.
// The digests that they were submitted with may be those of a release that has failed since.
func (c *Core) withCurrentDigests(s job.Submission) []job.Spec {
	running := job.Digests{}
	for _, spec := range s.Jobs {
		if e := c.cache.Jobs[spec.Name]; e != nil && !e.Stopped {
			running = job.Merge(running, e.Spec().Digests())
		}
	}
	pulled := map[string]bool{}
	jobs := slices.Clone(s.Jobs)
	for n := range jobs {
		for _, t := range jobs[n].Pinnable() {
			pulled[t.Image] = pulled[t.Image] || s.Pull || t.ForcePull
		}
	}
	for n := range jobs {
		jobs[n].SetDigests(func(t *job.Task) string {
			if t.ImageDigest == "" || pulled[t.Image] {
				return t.ImageDigest
			}
			return cmp.Or(running[t.Image], t.ImageDigest)
		})
	}
	return jobs
}
