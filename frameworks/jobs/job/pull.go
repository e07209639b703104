package job

import (
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/pullonly"
)

// Pull is a task that only pulls an image, for an instance that will start later.
type Pull struct {
	ID    string `json:"id"`
	Agent string `json:"agent"`
}

// PullMark comes after the job's name in a Pull's ID. Like an instance ID, that ID must begin with the job's name, or the task gets
// no identity token for a secret store. The capital P keeps the two kinds of IDs apart, because instance IDs are lowercase.
const PullMark = ".Pull-"

// IsPull reports whether a task ID is that of a Pull.
func IsPull(task string) bool { return strings.Contains(task, PullMark) }

// WithImages returns t and the tasks of its containers, but leaves out any task that has no image.
func (t *Task) WithImages() (tasks []*Task) {
	if t.Image != "" {
		tasks = append(tasks, t)
	}
	for n := range t.Containers {
		if other := &t.Containers[n].Task; other.Image != "" {
			tasks = append(tasks, other)
		}
	}
	return tasks
}

// PullDisk is the disk space, in MB, that a Pull requests as its only resource if the offer has neither CPUs nor memory.
const PullDisk = 1

// PullerOf returns a version with no resources that only pulls the image of t, one of v's tasks. It keeps t's user, labels and networks,
// so that the policies allow it. The agent never runs its command; see pullonly.Label.
func PullerOf(v *Version, t *Task) *Version {
	whole := &v.Spec.Task
	task := Task{
		Command: "exit 0", Image: t.Image, ImageDigest: t.ImageDigest, ForcePull: t.ForcePull, User: t.User, ImageUser: t.ImageUser,
		Secrets:  slices.DeleteFunc(slices.Clone(t.Secrets), func(s Secret) bool { return !s.Pull }),
		Labels:   Merge(t.Labels, map[string]string{pullonly.Label: "true"}),
		Networks: whole.Networks, ClusterNetwork: whole.ClusterNetwork, NetworkLabels: whole.NetworkLabels,
		PrivateNetworks: whole.PrivateNetworks,
	}
	puller := *v
	puller.Spec = Spec{Name: v.Spec.Name, Type: Batch, Person: v.Spec.Person, Roles: v.Spec.Roles, Task: task}
	return &puller
}
