package core

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Covered is a folder of an instance that a new version covers with another volume.
type Covered struct {
	job.Handover

	// At is the instance's machine.
	At job.Home
	// Obstacle says why the files can't be handed over. It's empty if they can.
	Obstacle string
}

// Name returns the name of the volume that covers the folder.
func (f *Covered) Name() string { return f.Volume.NameFor(f.Index) }

// Covers returns the folders that a submission would cover with volumes.
func (c *Core) Covers(s job.Submission) ([]Covered, error) {
	versions, err := c.prepare(s)
	if err != nil {
		return nil, err
	}
	all := c.findCovered(versions)
	if !c.Fleet.Listed && len(all) > 0 {
		return nil, fmt.Errorf("%w: %s; try again", job.ErrUnavailable, fleet.Unlisted)
	}
	return all, nil
}

// findCovered returns the folders that some versions cover with volumes, except for those whose handover has begun.
func (c *Core) findCovered(versions []*job.Version) (all []Covered) {
	type target struct {
		name    string
		machine fleet.Machine
	}
	var targets []target
	sources := map[target]int{}
	for _, v := range versions {
		s := &v.Spec
		for _, f := range c.coveredBy(s) {
			to := target{name: f.Name()}
			if s.HasSeparate(f.Volume) && (s.MostInstances() > 1 || s.Type == job.System) {
				to.machine = c.Fleet.Locate(f.At)
			}
			f.Obstacle = c.obstacleTo(s, &f)
			all, targets = append(all, f), append(targets, to)
			sources[to]++
		}
	}
	for n, to := range targets {
		if sources[to] > 1 {
			all[n].Obstacle = "several instances would fill it"
		}
	}
	return all
}

func (c *Core) coveredBy(s *job.Spec) (all []Covered) {
	e := c.cache.Jobs[s.Name]
	if e == nil || e.Purge || s.Type == job.Batch || e.Spec().Type != s.Type {
		return nil
	}
	for _, v := range s.Task.Volumes {
		if volume.Named(v) {
			all = slices.Concat(all, c.coveredContainers(e, v), c.coveredAnonymous(e, v))
		}
	}
	return slices.DeleteFunc(all, func(f Covered) bool {
		begun := c.volumes.Records.FindAwaiting(func(h *job.Handover) bool {
			return h.Instance == f.Instance && h.From == f.From && h.Volume.Stem() == f.Volume.Stem()
		})
		return begun != nil || s.Type == job.Service && f.Index >= c.cache.CountOf(s)
	})
}

// coveredContainers returns a folder for each running instance that keeps v's path in its container.
func (c *Core) coveredContainers(e *cache.Entry, v job.Volume) (all []Covered) {
	for _, i := range e.Instances {
		t := e.TaskOf(i)
		if i.Phase != job.Running || i.Dismissed || t.Image == "" && path.IsAbs(v.Path) || t.Mounts(v.Path) && !c.predates(i, t, v) {
			continue
		}
		f := Covered{At: i.Home(), Job: e.Name, Index: i.Index, Volume: v, Instance: i.ID, Task: i.ID, Revision: i.Revision}
		if a := c.Fleet.Agents[i.Agent]; a != nil {
			f.At.Port = a.Port
		}
		if t.HasCompanions() {
			f.Task = i.TaskID(t.Name)
		}
		all = append(all, f)
	}
	return all
}

// predates reports whether an instance was launched before its revision got an anonymous volume; see Cache.AddVolumes.
func (c *Core) predates(i *job.Instance, t *job.Task, v job.Volume) bool {
	same := func(o job.Volume) bool { return o.Stem() == v.Stem() }
	return v.Anonymous && t.HasVolume(same) && c.volumes.HomeOf(volume.User{Job: i.Job, Index: i.Index}, v) == (job.Home{})
}

// coveredAnonymous returns a folder for each anonymous volume that the named volume v replaces.
func (c *Core) coveredAnonymous(e *cache.Entry, v job.Volume) (all []Covered) {
	for _, old := range e.Spec().Task.Volumes {
		if !old.Anonymous || v.Anonymous || path.Clean(old.Path) != path.Clean(v.Path) {
			continue
		}
		for index, h := range c.volumes.HomesOf(old.Stem(), e.Name) {
			if r := c.volumes.Records.On(old.NameFor(index), c.Fleet.Locate(h)); h != (job.Home{}) && r != nil && r.State != job.VolumeNew {
				all = append(all, Covered{At: r.At, Job: e.Name, Index: index, Volume: v, From: r.Name})
			}
		}
	}
	return all
}

func (c *Core) obstacleTo(s *job.Spec, f *Covered) string {
	v, a := f.Volume, c.volumes.Records.Reachable(f.At)
	elsewhere := func(o job.Volume) bool {
		return o.Local() && !o.Anonymous && !s.HasSeparate(o) && len(c.volumes.Records.Named(o.Name)) > 0 &&
			c.volumes.Records.On(o.Name, c.Fleet.Locate(f.At)) == nil
	}
	switch {
	case !v.Local():
		return "it isn't a local volume"
	case v.ReadOnly:
		return "it's read-only"
	case slices.ContainsFunc(s.Task.Uploads, func(u job.Upload) bool { return path.Clean(u.Path) == path.Clean(v.Path) }):
		return "an upload fills it"
	case a == nil:
		return f.At.Host + " can't be reached"
	case c.volumes.HasData(s, v, f.Index, f.At):
		return VolumeExists
	case fleet.Mismatch(c.Fleet.RulesOf(s), a) != "" || s.Task.HasVolume(elsewhere):
		return "the new instance can't run on " + a.Host
	}
	return ""
}

// VolumeExists is the Obstacle of a folder whose volume may have data already.
const VolumeExists = "it exists already"

// Refusal returns why a submission needs job.Submission.Force, if the folder has files.
func (f *Covered) Refusal() string {
	save := fmt.Sprintf("`mezzo cp --index %d %s:%.200s .`", f.Index, f.Job, f.Volume.Path)
	if f.From != "" {
		save = fmt.Sprintf("`mezzo job volume export %.150s FILE`", f.From)
	}
	return fmt.Sprintf("instance %d of %s would start without its files at %.200s: they can't be copied into the volume %.100s, because %s; "+
		"save them with %s, and pass --force to go on without them", f.Index, f.Job, f.Volume.Path, f.Name(), f.Obstacle, save)
}

// notesOnCovered says what becomes of the files in a job's covered folders. It has one note for each path.
func notesOnCovered(all []Covered, name string) (notes []string) {
	for n, f := range all {
		switch {
		case f.Job != name || n > 0 && all[n-1].Job == name && all[n-1].Volume.Path == f.Volume.Path:
		case f.Obstacle == "":
			notes = append(notes, fmt.Sprintf("each old instance stops first, and its files at %.200s are copied into the volume %.100s",
				f.Volume.Path, f.Volume.Name))
		default:
			notes = append(notes, fmt.Sprintf("files at %.200s can't be copied into the volume %.100s, because %s; "+
				"if there are any, run needs --force, and they are lost", f.Volume.Path, f.Volume.Name, f.Obstacle))
		}
	}
	return notes
}

// keepUnkept gives a service that starts to keep its image's volumes one for each path that its instances have reported.
// Otherwise, an instance could be stopped before the agent has named the paths to its replacement.
func keepUnkept(s *job.Spec, e *cache.Entry) {
	older := func(i *job.Instance) bool {
		return i.Phase == job.Running && !cmp.Or(e.Version(i.Version), e.VersionOf(i)).Spec.KeepsImageVolumes()
	}
	if s.KeepsImageVolumes() && slices.ContainsFunc(e.Instances, older) {
		s.Task.Volumes = append(s.Task.Volumes, volumesFor(s, slices.DeleteFunc(slices.Clone(e.Unkept), s.Task.Mounts))...)
	}
}
