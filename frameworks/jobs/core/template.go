package core

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The caller evaluates templates, and brings their content into running containers. The core keeps that content, launches instances with
// it, and replaces those that can't get it in another way. The store shares a job's Renderings, so they are replaced, never modified.

const (
	// maxRounds is how often a job in a loop is replaced for its files, unless they stay the same for calm.
	maxRounds = 3
	calm      = time.Hour
	// maxContainerID is longer than the IDs that agents choose.
	maxContainerID = 64
)

// Rendered notes the results of a version's templates, in their order. A file with a Problem keeps its last good content.
func (c *Core) Rendered(v *job.Version, files []job.RenderedFile) {
	e := c.jobs[v.Spec.Name]
	if e == nil || e.Stopped || e.Version(v.Number) == nil || !e.Version(v.Number).Time.Equal(v.Time) { // it may be another job by now
		return
	}
	old := cmp.Or(e.Rendering(v.Revision), &job.Rendering{Revision: v.Revision, Files: make([]job.RenderedFile, len(files))})
	r := *old
	r.Files = slices.Clone(files)
	for n, template := range v.Spec.Task.Templates() {
		f, had, good := &r.Files[n], old.Files[n], true
		if f.Problem = shorten(f.Problem); f.Problem != "" {
			if f.Content, good = had.Content, had.Since > 0; !good {
				f.Content, good = e.lastGood(template)
			}
		}
		if f.Since = had.Since; good && (had.Since == 0 || f.Content != had.Content) {
			f.Since, r.Generation, r.Changed = old.Generation+1, old.Generation+1, c.now
		}
	}
	if r.Changed.Sub(old.Changed) >= calm {
		r.Rounds = 0
	}
	c.setRendering(e, &r)
}

// lastGood returns the content that the same template has in another revision.
func (e *entry) lastGood(template job.File) (content string, found bool) {
	for _, v := range slices.Backward(e.Versions) {
		n := slices.IndexFunc(v.Spec.Task.Templates(), func(f job.File) bool { return f.Path == template.Path && f.Content == template.Content })
		if r := e.Rendering(v.Revision); r != nil && n >= 0 && r.Files[n].Since > 0 {
			return r.Files[n].Content, true
		}
	}
	return "", false
}

func (c *Core) setRendering(e *entry, r *job.Rendering) {
	if old := e.Rendering(r.Revision); !reflect.DeepEqual(old, r) {
		e.Renderings = append(slices.DeleteFunc(slices.Clone(e.Renderings), func(o *job.Rendering) bool { return o == old }), r)
		c.added += r.Size()
		c.touch(e)
	}
}

// unstoredRenderings returns the Renderings for a job.Change.
func unstoredRenderings(now, stored []*job.Rendering) []*job.Rendering {
	if slices.Equal(now, stored) {
		return nil
	}
	return append([]*job.Rendering{}, now...)
}

// unrendered returns why a version's instances can't be launched yet, if they can't.
func (e *entry) unrendered(v *job.Version) string {
	r := e.Rendering(v.Revision)
	if r == nil && len(v.Spec.Task.Templates()) > 0 {
		return "its templates are being filled in"
	}
	for _, f := range cmp.Or(r, &job.Rendering{}).Files {
		if f.Since == 0 {
			return "it waits until its template works: " + f.Problem
		}
	}
	return ""
}

// withFiles returns the version to launch an instance with. It has the content of the templates in their place.
func (e *entry) withFiles(i *job.Instance, v *job.Version) *job.Version {
	r := e.Rendering(v.Revision)
	if r == nil {
		return v
	}
	i.Templated = job.Templated{Launched: r.Generation, Delivered: r.Generation}
	v = new(*v)
	v.Spec.Task.FileBlocks = slices.Clone(v.Spec.Task.FileBlocks)
	files := r.Files
	for n := range v.Spec.Task.FileBlocks {
		if f := &v.Spec.Task.FileBlocks[n]; f.Template {
			f.Content, files = files[0].Content, files[1:]
		}
	}
	return v
}

// containerID returns the ID in a status, without its parents, or nil.
func containerID(s *mesos.TaskStatus) *mesos.ContainerID {
	if id := s.GetContainerStatus().GetContainerId(); id != nil && len(id.GetValue()) <= maxContainerID {
		return &mesos.ContainerID{Value: id.Value}
	}
	return nil
}

func noteContainer(i *job.Instance, s *mesos.TaskStatus) {
	if i.Templated.Launched > 0 {
		i.Templated.Container = cmp.Or(containerID(s).GetValue(), i.Templated.Container)
	}
}

// Delivered notes that an instance has got a generation of its files, or why it can't get them. Then it's replaced.
func (c *Core) Delivered(id string, generation int, problem string) {
	i := c.instances[id]
	if i == nil || !live(i) || c.jobs[i.Job].Rendering(i.Revision) == nil {
		return
	}
	c.edit(i)
	if i.Templated.Undelivered = problem != ""; problem == "" {
		i.Templated.Delivered = generation
	}
	r := *c.jobs[i.Job].Rendering(i.Revision)
	r.Undelivered = shorten(problem)
	c.setRendering(c.jobs[i.Job], &r)
}

// stale reports whether an instance can get the latest files only by being replaced.
func stale(i *job.Instance, r *job.Rendering, templates []job.File) bool {
	for n, f := range r.Files {
		if f.Since > i.Templated.Launched && templates[n].OnChange == job.OnChangeRestart {
			return true
		}
	}
	return i.Templated.Undelivered
}

// inRound reports whether an instance is to be replaced for its files now.
func (e *entry) inRound(i *job.Instance) bool {
	r := e.Rendering(i.Revision)
	return r != nil && i.Templated.Launched < r.Round && stale(i, r, e.TaskOf(i).Templates())
}

// reviewTemplates drops the renderings that nothing needs, and begins rounds of replacements.
func (c *Core) reviewTemplates(e *entry) {
	if len(e.Renderings) == 0 {
		return
	}
	needed := e.Templating(e.instances)
	// Until the current version has its own, it may need the last good files of others.
	if e.Stopped || e.Rendering(e.Current().Revision) != nil || len(e.spec().Task.Templates()) == 0 {
		e.Renderings = slices.DeleteFunc(slices.Clone(e.Renderings), func(r *job.Rendering) bool {
			return !slices.ContainsFunc(needed, func(v *job.Version) bool { return v.Revision == r.Revision })
		})
		if len(e.Renderings) == 0 {
			e.Renderings = nil // as in the store
		}
	}
	for _, v := range needed {
		if r := e.Rendering(v.Revision); r != nil && v.Spec.Type != job.Batch {
			c.reviewRound(e, *r, v.Spec.Task.Templates())
		}
	}
}

// reviewRound lets a deployment or a round finish before the next round begins. Otherwise, frequent changes would keep replacing the
// newest instances, and never the oldest. It doesn't wait for an instance that may need the new files to become ready.
func (c *Core) reviewRound(e *entry, r job.Rendering, templates []job.File) {
	busy := e.Deployment.Phase == job.Running && (e.Waiting == "" || e.Waiting == job.WaitingForOffers)
	waiting, stuck := false, false
	for _, i := range e.instances {
		switch {
		case i.Revision != r.Revision || !live(i) || !stale(i, &r, templates):
		case i.Templated.Launched < r.Round:
			busy = true
		default:
			waiting, stuck = true, stuck || i.Phase == job.Running && i.Unmet != 0 && c.due(e, i.Started.Add(patience))
		}
	}
	if r.Loop = ""; waiting && r.Rounds >= maxRounds {
		seen := map[*entry]bool{}
		r.Loop = c.loopThrough(e, e, seen)
		c.budget -= len(seen) / looksPerChange
	}
	if waiting && r.Loop == "" && (!busy || stuck) {
		r.Round, r.Rounds = r.Generation, r.Rounds+1
	}
	c.setRendering(e, &r)
}

// loopThrough follows the endpoints whose changes replace the instances of from. If they lead to e, it returns the job that reads e's.
func (c *Core) loopThrough(e, from *entry, seen map[*entry]bool) string {
	if from == nil || seen[from] || from.spec().Type == job.Batch {
		return ""
	}
	seen[from] = true
	for _, r := range from.Renderings {
		v := from.VersionOf(&job.Instance{Revision: r.Revision})
		if v == nil {
			continue
		}
		for n, template := range v.Spec.Task.Templates() {
			if template.OnChange != job.OnChangeRestart && r.Undelivered == "" {
				continue
			}
			for _, name := range r.Files[n].Jobs {
				if name == e.Name {
					return from.Name
				}
				if reader := c.loopThrough(e, c.jobs[name], seen); reader != "" {
					return reader
				}
			}
		}
	}
	return ""
}

// stopStale stops one instance with old files if its replacement can't start beside it, as with a static port or max_per. Unlike an update,
// a round has no deadline and nobody waits for it, so the files would stay as they are forever.
func (c *Core) stopStale(e *entry) {
	since := e.blocked
	if e.blocked = (time.Time{}); len(e.Renderings) == 0 || !e.wanting() {
		return
	}
	n := slices.IndexFunc(e.instances, func(i *job.Instance) bool {
		return live(i) && e.inRound(i) && c.usable(i.Agent) && slices.ContainsFunc(e.demands, func(d *demand) bool { return d.version.Revision == i.Revision })
	})
	if n < 0 {
		return
	}
	if _, stuck := c.stuck(e, func(i *job.Instance) bool { return !e.inRound(i) }); !stuck {
		return
	}
	if e.blocked = earlier(since, c.now); !c.due(e, e.blocked.Add(roomPatience)) {
		return
	}
	old := e.instances[n]
	if c.placerWithout(e, e.VersionOf(old), without(e.instances, []*job.Instance{old})).bestFor(old.Index) != nil {
		c.dismiss(old, "its files have changed, and it stops first, because there is no room for its replacement")
	}
}
