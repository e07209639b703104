package job

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusterimage"
)

// Digests maps the names of images, as they were written, to their digests.
type Digests map[string]string

// HasTag reports whether the name of the task's image can mean different images over time. The trial container's image
// must not be pinned, because each agent makes its own.
func (t *Task) HasTag() bool {
	return t.Image != "" && !strings.Contains(t.Image, "@") && !IsClusterImage(t.Image) && t.Image != clusterimage.Probe
}

// ExactImage returns the name of the task's image, with the digest if it's known.
func (t *Task) ExactImage() string {
	if t.ImageDigest == "" {
		return t.Image
	}
	return t.Image + "@" + t.ImageDigest
}

// MayRefresh reports whether launching the task asks the registry, even on an agent that has the image.
func (t *Task) MayRefresh() bool { return t.ForcePull && t.ImageDigest == "" }

// IsLatest reports whether the name of an image has the tag "latest", or none.
func IsLatest(image string) bool {
	_, tag, _ := strings.Cut(image[strings.LastIndexByte(image, '/')+1:], ":")
	return tag == "" || tag == "latest"
}

// PullsEachRun reports whether the digest of t, which is one of the job's tasks, belongs to each Run instead of the version.
func (s *Spec) PullsEachRun(t *Task) bool {
	return t.ForcePull && (s.Cron != nil || len(s.Parameters) > 0)
}

// Pinnable returns the tasks whose ImageDigest the version should have. The caller must not modify them.
func (s *Spec) Pinnable() []*Task {
	return slices.DeleteFunc(s.Task.WithImages(), func(t *Task) bool { return !t.HasTag() || s.PullsEachRun(t) })
}

// Digests returns the digests that the job's tasks have. It has an empty one for each image that should have a digest, but doesn't yet.
func (s *Spec) Digests() Digests {
	all := Digests{}
	for _, t := range s.Pinnable() {
		all[t.Image] = t.ImageDigest
	}
	return all
}

// SetDigests gives each task the digest that a function returns for it. It leaves other copies of the spec as they are.
func (s *Spec) SetDigests(digestOf func(*Task) string) {
	s.Task.ImageDigest, s.Task.Containers = digestOf(&s.Task), slices.Clone(s.Task.Containers)
	for n := range s.Task.Containers {
		t := &s.Task.Containers[n].Task
		t.ImageDigest = digestOf(t)
	}
}

// WithoutDigests returns a copy of the task as a job file has it.
func (t Task) WithoutDigests() Task {
	s := Spec{Task: t}
	s.SetDigests(func(*Task) string { return "" })
	return s.Task
}

// AddDigests gives the Pinnable tasks that lack a digest the one for their image, if there is one.
func (s *Spec) AddDigests(known Digests) {
	s.SetDigests(func(t *Task) string {
		if !t.HasTag() || s.PullsEachRun(t) {
			return ""
		}
		return cmp.Or(t.ImageDigest, known[t.Image])
	})
}

// ForRun returns the version with which a run launches its instances. It's a copy if the run has digests of its own.
func (v *Version) ForRun(r *Run) *Version {
	if len(r.Digests) == 0 {
		return v
	}
	v = new(*v)
	v.Spec.SetDigests(func(t *Task) string { return cmp.Or(t.ImageDigest, r.Digests[t.Image]) })
	return v
}

// MixedImage returns the name of an image without a digest, of which the job's instances run different ones, or "".
func (j *Job) MixedImage() string {
	if digest, used := j.Spec().Digests()[j.Mixed]; used && digest == "" {
		return j.Mixed
	}
	return ""
}

// FirstWith returns the oldest stored version since which an image has had the current version's digest.
func (j *Job) FirstWith(image string) *Version {
	first, digest := j.Current(), j.Spec().Digests()[image]
	for _, v := range slices.Backward(j.Versions) {
		if v.Spec.Digests()[image] != digest {
			break
		}
		first = v
	}
	return first
}

// runningTasks returns the tasks with a tagged image that an instance is running right now.
func (j *Job) runningTasks(i *Instance) (tasks []*Task) {
	if i.Phase != Running && i.Phase != Starting || i.Started.IsZero() {
		return nil
	}
	if len(i.Containers) == 0 {
		tasks = append(tasks, j.TaskOf(i))
	}
	for n, m := range j.TaskOf(i).Members() {
		if i.Containers[n].Phase == Running {
			tasks = append(tasks, &m.Task)
		}
	}
	return slices.DeleteFunc(tasks, func(t *Task) bool { return !t.HasTag() })
}

// Unpinned returns the names of the images that an instance is running, and whose digests its version lacks.
func (j *Job) Unpinned(i *Instance) (images []string) {
	for _, t := range j.runningTasks(i) {
		if t.ImageDigest == "" && !j.VersionOf(i).Spec.PullsEachRun(t) {
			images = append(images, t.Image)
		}
	}
	return images
}
