package core

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/rollout"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The core's caller renders templates and copies the files into running containers. The core stores the files and
// launches instances with them. It also replaces the instances that can't be updated in place. A job's Renderings are
// shared with the store, so never modify them in place.

// maxContainerID limits the length of a container ID. The IDs that agents generate are shorter.
const maxContainerID = 64

// Rendered records the rendered files of a version, one per template, in order. A file with a Problem keeps its last good content.
func (c *Core) Rendered(v *job.Version, files []job.RenderedFile) {
	e := c.cache.Jobs[v.Spec.Name]
	if e == nil || e.Stopped || e.Version(v.Number) == nil || !e.Version(v.Number).Time.Equal(v.Time) { // the job may have been replaced
		return
	}
	old := cmp.Or(e.Rendering(v.Revision), &job.Rendering{Revision: v.Revision, Files: make([]job.RenderedFile, len(files))})
	r := *old
	r.Files = slices.Clone(files)
	for n, template := range v.Spec.Task.Templates() {
		f, had, good := &r.Files[n], old.Files[n], true
		if f.Problem = job.Shorten(f.Problem); f.Problem != "" {
			if f.Content, good = had.Content, had.Since > 0; !good {
				f.Content, good = lastGood(e, template)
			}
		}
		if f.Since = had.Since; good && (had.Since == 0 || f.Content != had.Content) {
			f.Since, r.Generation, r.Changed = old.Generation+1, old.Generation+1, c.Now
		}
	}
	if r.Changed.Sub(old.Changed) >= rollout.Calm {
		r.Rounds = 0
	}
	c.cache.SetRendering(e, &r)
}

// lastGood returns the last successfully rendered content of an identical template in another revision.
func lastGood(e *cache.Entry, template job.File) (content string, found bool) {
	for _, v := range slices.Backward(e.Versions) {
		n := slices.IndexFunc(v.Spec.Task.Templates(), func(f job.File) bool { return f.Path == template.Path && f.Content == template.Content })
		if r := e.Rendering(v.Revision); r != nil && n >= 0 && r.Files[n].Since > 0 {
			return r.Files[n].Content, true
		}
	}
	return "", false
}

// containerID returns a status's container ID with at most one level of parent. It returns nil if the ID is missing or too long.
func containerID(s *mesos.TaskStatus) *mesos.ContainerID {
	id := s.GetContainerStatus().GetContainerId()
	if id == nil || max(len(id.GetValue()), len(id.GetParent().GetValue())) > maxContainerID {
		return nil
	}
	if id.Parent == nil {
		return &mesos.ContainerID{Value: id.Value}
	}
	return &mesos.ContainerID{Value: id.Value, Parent: &mesos.ContainerID{Value: id.Parent.Value}}
}

func noteContainer(i *job.Instance, s *mesos.TaskStatus) {
	id := containerID(s)
	i.Templated.Container = cmp.Or(id.GetValue(), i.Templated.Container)
	i.Templated.Parent = cmp.Or(id.GetParent().GetValue(), i.Templated.Parent)
}

// Delivered records that an instance has received a generation of its files. If problem isn't empty, the delivery has
// failed, and the instance will be replaced instead.
func (c *Core) Delivered(id string, generation int, problem string) {
	i := c.cache.Instances[id]
	if i == nil || !job.Live(i) || c.cache.Jobs[i.Job].Rendering(i.Revision) == nil {
		return
	}
	c.cache.Edit(i)
	if i.Templated.Undelivered = problem != ""; problem == "" {
		i.Templated.Delivered = generation
	}
	r := *c.cache.Jobs[i.Job].Rendering(i.Revision)
	r.Undelivered = job.Shorten(problem)
	c.cache.SetRendering(c.cache.Jobs[i.Job], &r)
}
