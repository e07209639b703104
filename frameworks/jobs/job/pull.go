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

// PullMark follows the job's name in the ID of a Pull. The ID begins like an instance's, or the task would get no identity
// token for a secret store. No instance's ID has a capital letter.
const PullMark = ".Pull-"

// IsPull reports whether a task ID is that of a Pull.
func IsPull(task string) bool { return strings.Contains(task, PullMark) }

// WithImages returns those of an instance's tasks that have an image.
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

// PullDisk is the disk in MB that a pull takes if it can get neither CPUs nor memory.
const PullDisk = 1

// PullerOf describes a Pull for t, which is one of v's tasks, as a version without resources. It has the same user, labels
// and networks as t, so that the policies allow it. Only agents of release 0.2.0 run its command.
func PullerOf(v *Version, t *Task) *Version {
	whole := &v.Spec.Task
	task := Task{
		Command: "exit 0", Image: t.Image, ForcePull: t.ForcePull, User: t.User, ImageUser: t.ImageUser,
		Secrets:  slices.DeleteFunc(slices.Clone(t.Secrets), func(s Secret) bool { return !s.Pull }),
		Labels:   Merge(t.Labels, map[string]string{pullonly.Label: "true"}),
		Networks: whole.Networks, ClusterNetwork: whole.ClusterNetwork, NetworkLabels: whole.NetworkLabels,
	}
	puller := *v
	puller.Spec = Spec{Name: v.Spec.Name, Type: Batch, Person: v.Spec.Person, Roles: v.Spec.Roles, Task: task}
	return &puller
}
