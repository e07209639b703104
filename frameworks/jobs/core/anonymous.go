package core

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Only an agent can read an image's VOLUME paths. But the scheduler has to name the volumes, because the policies must
// see them. So if a job has Spec.KeepImageVolumes, the agent refuses its first launch and reports the paths. The
// scheduler then gives the job an anonymous volume for each path, and later versions keep these volumes.

// maxImagePath limits the length of a path that an agent reports, because the path is stored with the job.
const maxImagePath = 255

// imageVolumesIn reads a task's status, and returns the image's VOLUME paths at which the task has nothing mounted.
func imageVolumesIn(s *mesos.TaskStatus) (paths []string) {
	for _, l := range s.GetLabels().GetLabels() {
		if l.GetKey() == job.ImageVolumesLabel && len(l.GetValue()) <= job.MaxSize {
			_ = json.Unmarshal([]byte(l.GetValue()), &paths) // a malformed label means no paths
		}
	}
	paths = slices.DeleteFunc(paths, func(p string) bool { return len(p) > maxImagePath || !path.IsAbs(p) || p == "/" || p != job.OneLine(p) })
	return paths[:min(len(paths), job.MaxVolumes)]
}

// noteImageVolumes handles a status that lists VOLUME paths with no mount. If the task is running, it records the
// paths. If the agent refused the launch, it adds the missing volumes to the job.
func (c *Core) noteImageVolumes(i *job.Instance, s *mesos.TaskStatus) {
	e, paths := c.cache.Jobs[i.Job], imageVolumesIn(s)
	switch {
	case s.GetState() == mesos.TaskState_TASK_RUNNING && i.Revision == e.Current().Revision && (len(paths) > 0 || i.Started.IsZero()):
		e.Unkept = append([]string(nil), paths...)
	case s.GetState() == mesos.TaskState_TASK_FAILED && i.Started.IsZero() && len(paths) > 0 && e.VersionOf(i).Spec.KeepsImageVolumes():
		if more := volumesFor(&e.VersionOf(i).Spec, paths); len(more) > 0 {
			c.cache.AddVolumes(e, i.Revision, more)
			c.beginHandovers(c.findCovered([]*job.Version{e.Current()}), false)
		}
		// Excuse the failure only if the launch came before the volumes were added. Otherwise, the scheduler would retry in a tight loop.
		if !i.Launched.After(e.Amended) && !i.Dismissed {
			i.Dismissed, i.Message = true, job.Shorten("replaced by one with a volume for the image's VOLUME "+strings.Join(paths, " and "))
		}
	}
}

var notInName = regexp.MustCompile(`[^a-zA-Z0-9]+`)

// volumesFor returns a new anonymous volume for each path at which the job has no volume yet.
func volumesFor(s *job.Spec, paths []string) (more []job.Volume) {
	for _, p := range paths {
		p = path.Clean(p)
		same := func(v job.Volume) bool { return path.Clean(v.Path) == p }
		if s.Task.HasVolume(same) || slices.ContainsFunc(more, same) || len(s.Task.Volumes)+len(more) >= job.MaxVolumes {
			continue
		}
		hash := sha256.Sum256([]byte(s.Name + " " + p))
		name := fmt.Sprintf("%s%.40s-%x", s.ImageVolumePrefix, notInName.ReplaceAllString(p, "-"), hash[:3])
		more = append(more, job.Volume{Path: p, Name: name, Anonymous: true})
	}
	return more
}

// inheritVolumes copies the stored spec's anonymous volumes to a new spec, so that an update keeps their data.
func inheritVolumes(s, stored *job.Spec) {
	s.Task.Volumes = slices.Clone(s.Task.Volumes)
	for _, old := range stored.Task.Volumes {
		n := slices.IndexFunc(s.Task.Volumes, func(v job.Volume) bool { return path.Clean(v.Path) == path.Clean(old.Path) })
		switch {
		case n < 0 && old.Anonymous && canInherit(s, old):
			s.Task.Volumes = append(s.Task.Volumes, old)
		case n >= 0 && old.Anonymous && old.Name == s.Task.Volumes[n].Name: // as a named volume, it would be another one
			s.Task.Volumes[n].Anonymous, s.Task.Volumes[n].Shared = true, false
		case n < 0 || !s.Task.Volumes[n].Anonymous || !old.Local():
		case old.Anonymous:
			s.Task.Volumes[n].Name = old.Name
		case old.Name == s.Task.Volumes[n].Name: // until 0.2.0, Compose's anonymous volumes were stored as named volumes
			s.Task.Volumes[n].Anonymous, s.Task.Volumes[n].Shared = false, old.Shared
		}
	}
}

// canInherit reports whether a spec that has no volume at an anonymous volume's path can keep that volume.
func canInherit(s *job.Spec, old job.Volume) bool {
	t := &s.Task
	moved := t.HasVolume(func(v job.Volume) bool { return v.Name == old.Name })
	mountable := (t.Image != "" || !path.IsAbs(old.Path)) && (len(t.Containers) == 0 || t.HasCompanions())
	return s.Type == job.Service && mountable && !moved && !t.Mounts(old.Path) && len(t.Volumes) < job.MaxVolumes
}

// checkAnonymous returns an error if two jobs would share an anonymous volume. It also rejects a new version of a job
// that has anonymous volumes and is still being purged.
func (c *Core) checkAnonymous(versions []*job.Version) error {
	owners := map[string]string{}
	for _, version := range versions {
		name := version.Spec.Name
		if e := c.cache.Jobs[name]; e != nil && e.Purge && e.Spec().Task.HasVolume(isAnonymous) {
			return fmt.Errorf("%w: the job %s is still being purged; try again when `mezzo job status` no longer lists it", job.ErrConflict, name)
		}
		for _, v := range version.Spec.Task.Volumes {
			if !v.Anonymous {
				continue
			}
			for _, j := range c.volumes.Naming(v.NameFor(0)) {
				if j.Name != name {
					owners[v.Name] = j.Name
				}
			}
			if other := owners[v.Name]; other != "" && other != name {
				return fmt.Errorf("%w %q: the anonymous volume %.100q belongs to the job %s; give it another name", job.ErrInvalid, name, v.Name, other)
			}
			owners[v.Name] = name
		}
	}
	return nil
}

// giveUpPurged ends a purged job's unreachable instances if they write only to anonymous volumes, which the purge deletes anyway.
func (c *Core) giveUpPurged(e *cache.Entry) {
	if !e.Purge || !c.Fleet.Listed {
		return
	}
	for _, i := range e.Instances {
		if !i.Phase.Active() || !job.OutOfTouch(i) || !e.TaskOf(i).HasVolume(isAnonymous) {
			continue
		}
		writesMore := i.Reservation != "" || e.TaskOf(i).HasVolume(func(v job.Volume) bool { return v.Exclusive() && !v.Anonymous })
		if !writesMore && !e.Spec().AtMostOne {
			c.cache.GiveUp(i, "the job was purged")
		}
	}
}

func isAnonymous(v job.Volume) bool { return v.Anonymous }
