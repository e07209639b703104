package job

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// Container is one task of a pod. A pod is a Task that has Containers, and each of its instances runs as a task group.
// The ports, networks and persistent volumes belong to the pod. The pod's resources are the total for the group, so the
// executor gets whatever the containers don't ask for.
type Container struct {
	Name string `json:"name"`
	Task Task   `json:"task"`
	// Lifecycle is set if the container is an init step or a sidecar of a main task. Such a container isn't part of a
	// pod, so the fields below are unset.
	Lifecycle Lifecycle `json:"lifecycle,omitempty"`
	// Ports names the pod's ports that this container listens on.
	Ports  []string `json:"ports,omitempty"`
	Mounts []Mount  `json:"mounts,omitempty"`
	// Entrypoint makes Task.Args replace the image's ENTRYPOINT, too.
	Entrypoint bool `json:"entrypoint,omitempty"`
	// ShareCgroups gives the pod one CPU and memory limit, instead of one per container. All of a pod's containers must agree on it.
	ShareCgroups bool `json:"share_cgroups,omitempty"`
}

// Mount mounts a folder of the pod's sandbox, such as a persistent volume, at Path.
type Mount struct {
	Path     string `json:"path"`
	Folder   string `json:"folder"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// ContainerState is the state of one of an instance's containers.
type ContainerState struct {
	Name string `json:"name"`
	// Lifecycle is a copy of Container.Lifecycle.
	Lifecycle Lifecycle `json:"lifecycle,omitempty"`
	// TaskState is the latest state that the cluster has reported. Since is when the task entered that state.
	TaskState string    `json:"task_state"`
	Since     time.Time `json:"since"`
	// Phase follows from TaskState.
	Phase Phase `json:"phase"`
	// Healthy is nil until the health check has a result.
	Healthy *bool `json:"healthy,omitempty"`
}

// TaskID returns the ID of a container's task.
func (i *Instance) TaskID(container string) string { return i.ID + "." + container }

// TaskIDs returns the IDs of an instance's active tasks. If the instance has no Containers, it always returns the instance's ID.
func (i *Instance) TaskIDs() (ids []string) {
	if len(i.Containers) == 0 {
		return []string{i.ID}
	}
	for _, c := range i.Containers {
		if c.Phase.Active() {
			ids = append(ids, i.TaskID(c.Name))
		}
	}
	return ids
}

// AllSecrets returns the secrets of the task and its containers.
func (t *Task) AllSecrets() []Secret {
	all := slices.Clip(t.Secrets)
	for n := range t.Containers {
		all = append(all, t.Containers[n].Task.Secrets...)
	}
	return all
}

// The minimum resources that a master accepts for an executor.
const (
	MinExecutorCPUs = 0.01
	MinExecutorMem  = 32
	MinExecutorDisk = 1
)

var containerName = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func (t *Task) normalizeContainers(p *problems) {
	const roundingError = 1e-6
	if t.HasCompanions() {
		t.normalizeCompanions(p)
		return
	}
	if t.Name = ""; len(t.Containers) == 0 {
		return
	}
	p.require(t.Command+t.Image == "" && len(t.Args)+len(t.Fetch)+len(t.Volumes)+len(t.Secrets)+len(t.Health)+len(t.AllFiles()) == 0 && t.Ready == nil,
		"in a pod, only the containers have commands, images, files, volumes, secrets and checks")
	p.require(len(t.Identities) == 0, "in a pod, only the containers have identities")
	if len(t.Containers) > maxBlocks {
		p.require(false, "a pod can have at most %d containers", maxBlocks)
		return
	}
	left, names, ports := *t, map[string]bool{}, map[string]bool{}
	for n := range t.Containers {
		c, own := &t.Containers[n], problems{}
		own.require(containerName().MatchString(c.Name) && !names[c.Name],
			"it needs a name of its own, with up to 63 lowercase letters, digits and dashes")
		own.require(c.ShareCgroups == t.Containers[0].ShareCgroups, "all containers must share their cgroups, or none")
		for _, name := range c.Ports {
			own.require(name != "" && t.PortIndex(name) >= 0 && !ports[name], "port %.40q must be one of the pod's that no other container has", name)
			ports[name] = true
		}
		c.normalize(&own, t)
		for _, problem := range own {
			p.require(false, "container %.63q: %s", c.Name, problem)
		}
		names[c.Name] = true
		left.CPUs, left.Mem, left.Disk, left.GPUs = left.CPUs-c.Task.CPUs, left.Mem-c.Task.Mem, left.Disk-c.Task.Disk, left.GPUs-c.Task.GPUs
	}
	p.require(min(left.CPUs-MinExecutorCPUs, left.Mem-MinExecutorMem, left.Disk-MinExecutorDisk, float64(left.GPUs)) > -roundingError,
		"besides its containers, a pod needs %v cpus, %v mem and %v disk for its executor", MinExecutorCPUs, MinExecutorMem, MinExecutorDisk)
}

func (c *Container) normalize(p *problems, pod *Task) {
	t := &c.Task
	own := len(t.Containers) + len(t.Ports) + len(t.Networks) + len(t.PrivateNetworks) + len(t.Persistent)
	if own > 0 || t.HasVolume(func(v Volume) bool { return v.Name != "" }) {
		p.require(false, "it can't have its own containers, ports, networks, or persistent or named volumes")
		return
	}
	if max(len(t.Fetch), len(t.Volumes), len(t.Secrets), len(t.AllFiles()), len(c.Mounts)) > maxBlocks {
		p.require(false, "there can be at most %d files, volumes and secrets", maxBlocks)
		return
	}
	p.require(!t.Privileged && len(t.DockerParameters) == 0, "it can't have privileged or docker_parameters")
	p.require(len(t.Entrypoint)+len(t.Resources)+len(t.Revocable) == 0 && t.WorkingDir+t.Hostname == "",
		"its task can't have entrypoint, working_dir, hostname, resources or revocable")
	p.require(len(t.Health) <= 1 && t.Ready == nil, "it can have one health check, and no ready check")
	for _, m := range c.Mounts {
		p.require(m.Path != "" && filepath.IsLocal(m.Folder), "mount %.40q needs a path, and a folder in the pod's sandbox", m.Path)
	}
	t.Ports, t.Networks = pod.Ports, pod.Networks // validate the container with the pod's ports and networks
	t.normalize(p)
	t.Ports, t.Networks = nil, nil
}
