package job

import (
	"cmp"
	"math"
	"path"
	"slices"
	"strings"
)

// Lifecycle says when a companion (an init step or a sidecar) runs, relative to the main task.
type Lifecycle string

// The lifecycles.
const (
	Init    Lifecycle = "init"    // runs to completion before the main task starts
	Sidecar Lifecycle = "sidecar" // runs for as long as the main task does
)

// IsPod reports whether the task is just a group of containers with no main task, like a Marathon pod.
func (t *Task) IsPod() bool { return len(t.Containers) > 0 && !t.HasCompanions() }

// HasCompanions reports whether t is a main task with init steps or sidecars.
func (t *Task) HasCompanions() bool {
	return slices.ContainsFunc(t.Containers, func(c Container) bool { return c.Lifecycle != "" })
}

// Members returns an instance's tasks in the order of Instance.Containers: the init steps, the main task (without a
// Lifecycle), and the sidecars. A job with a single task has no members.
func (t *Task) Members() []Container {
	if !t.HasCompanions() {
		return t.Containers
	}
	main := Container{Name: t.Name, Task: *t}
	main.Task.Containers = nil
	return slices.Insert(slices.Clone(t.Containers), t.InitSteps(), main)
}

// InitSteps returns the number of init steps, which is also the main task's place among the Members.
func (t *Task) InitSteps() (n int) {
	for n < len(t.Containers) && t.Containers[n].Lifecycle == Init {
		n++
	}
	return n
}

// SharedPath returns the path at which a task mounts the folder that it shares with the instance's other tasks.
func (t *Task) SharedPath() string {
	if t.Image == "" {
		return cmp.Or(t.SharedDir, "shared")
	}
	return cmp.Or(t.SharedDir, "/shared")
}

// Request is what an instance takes from its agent, without ports and persistent volumes.
type Request struct {
	CPUs, Mem, Disk float64
	GPUs            int
	GPUFraction     float64
	// Custom has the other resources, by name. Don't modify it.
	Custom map[string]float64
}

// Request returns the resources of the task, its companions and their executor together.
func (t *Task) Request() Request {
	if !t.HasCompanions() {
		return Request{t.CPUs, t.Mem, t.Disk, t.GPUs, t.GPUFraction, t.Resources}
	}
	// Round each task's amounts as the master does. Otherwise, rounding errors could leave the executor short of resources.
	round := func(amount float64) float64 { return math.Round(amount*1000) / 1000 }
	sum := Request{CPUs: MinExecutorCPUs, Mem: MinExecutorMem, Custom: map[string]float64{}}
	for _, m := range t.Members() {
		sum.CPUs += round(m.Task.CPUs)
		sum.Mem += round(m.Task.Mem)
		sum.Disk += round(m.Task.Disk)
		sum.GPUs += m.Task.GPUs
		for name, amount := range m.Task.Resources {
			sum.Custom[name] += round(amount)
		}
	}
	return sum
}

func (t *Task) normalizeCompanions(p *problems) {
	if len(t.Containers) > maxBlocks {
		p.require(false, "a job can have at most %d init steps and sidecars", maxBlocks)
		return
	}
	t.Name = cmp.Or(t.Name, "main")
	slices.SortStableFunc(t.Containers, func(a, b Container) int { return cmp.Compare(a.Lifecycle, b.Lifecycle) })
	p.require(t.Command != "" || len(t.Args) > 0 || t.Image != "", "the main task needs command, args or image")
	for n := range t.Containers {
		c, own := &t.Containers[n], problems{}
		c.normalizeCompanion(&own, t)
		for _, problem := range own {
			p.require(false, "task %.63q: %s", c.Name, problem)
		}
	}
	names := map[string]bool{}
	for _, m := range t.Members() {
		p.require(containerName().MatchString(m.Name) && !names[m.Name],
			"task %.63q needs a name of its own, with up to 63 lowercase letters, digits and dashes", m.Name)
		names[m.Name] = true
		m.checkSharing(p, t)
	}
}

func (c *Container) normalizeCompanion(p *problems, main *Task) {
	t := &c.Task
	p.require(c.Lifecycle == Init || c.Lifecycle == Sidecar, "lifecycle must be %q or %q, not %.40q", Init, Sidecar, c.Lifecycle)
	p.require(len(c.Ports)+len(c.Mounts) == 0 && !c.Entrypoint && !c.ShareCgroups, "ports, mounts, entrypoint and share_cgroups are only for the containers of a pod")
	if setting := t.settingOfInstance(); setting != "" {
		p.require(false, "%s is for the whole instance; move it to the main task", setting)
		return
	}
	if max(len(t.Fetch), len(t.Volumes), len(t.Secrets), len(t.AllFiles())) > maxBlocks {
		p.require(false, "there can be at most %d files, volumes and secrets", maxBlocks)
		return
	}
	p.require(len(t.Uploads)+len(t.Templates()) == 0, "only the main task can have uploads and templates")
	p.require(t.Ready == nil && t.Watch == nil && len(t.Health) <= 1, "it can have one health check, which also says when it's ready, and no ready check")
	for _, v := range t.Volumes {
		p.require(v.Backup == nil && !v.Anonymous, "only the main task can have backup blocks and anonymous volumes")
		same := func(other Volume) bool {
			return other.Name == v.Name && other.DriverName() == v.DriverName() && !other.TeamPrefix && !other.Anonymous && (v.ReadOnly || !other.ReadOnly)
		}
		p.require(v.Name == "" || !v.TeamPrefix && main.HasVolume(same),
			"the main task must have the volume %.60q, too: with its full name, and writable if this task writes to it", v.Name)
	}
	if c.Lifecycle == Init {
		p.require(len(t.Health) == 0 && !choose(t.ImageHealthCheck, false), "an init step can't have a health check")
		t.ImageHealthCheck = nil
	}
	t.Ports = slices.Clone(main.Ports) // borrow the main task's ports while t is validated
	t.normalize(p)
	t.Ports = nil
}

// settingOfInstance returns the name of an instance-wide setting that t uses, or "" if t uses none.
func (t *Task) settingOfInstance() string {
	for _, setting := range []struct {
		name string
		set  bool
	}{
		{"port", len(t.Ports) > 0}, {"networks", len(t.Networks) > 0}, {"network_labels", len(t.NetworkLabels) > 0}, {"hostname", t.Hostname != ""},
		{"expose", len(t.Expose)+len(t.Routed) > 0}, {"front_door", t.FrontDoor != nil}, {"persistent", t.Resident()},
		{"revocable", len(t.Revocable) > 0}, {"containers", len(t.Containers) > 0},
		{"dispatches", len(t.Dispatches) > 0}, {"private_network", len(t.PrivateNetworks) > 0},
	} {
		if setting.set {
			return setting.name
		}
	}
	return ""
}

// checkSharing rejects a container that sets its own network or host name, or mounts a volume over the shared folder.
func (c *Container) checkSharing(p *problems, main *Task) {
	for _, parameter := range c.Task.DockerParameters {
		key, _, _ := strings.Cut(parameter, "=")
		p.require(!slices.Contains([]string{"network", "net", "hostname", "h"}, key),
			"task %.63q: instead of the Docker parameter %s, set networks or hostname in the main task", c.Name, key)
	}
	shared := path.Clean(c.Task.SharedPath())
	p.require(shared != "/" && shared != "." && !strings.HasPrefix(shared, ".."), "task %.63q: shared_dir can't be %.60q", c.Name, shared)
	taken := c.Task.HasVolume(func(v Volume) bool { return path.Clean(v.Path) == shared }) ||
		slices.ContainsFunc(main.Persistent, func(v Persistent) bool { return v.Path == shared })
	p.require(!taken, "task %.63q has a volume at %.60q, where the tasks share a folder; set shared_dir to another path", c.Name, shared)
}
