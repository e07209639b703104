package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"uuid"

	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// podFile is the file of 'mezzo pod run'.
type podFile struct {
	// Shared lists folders that all tasks have.
	Shared []string `hcl:"shared,optional"`
	// Networks are the networks that the tasks join together. By default, they use the agent's.
	Networks []string `hcl:"networks,optional"`
	// Constraints are the attributes that the agent must have, by name.
	Constraints map[string]string `hcl:"constraints,optional"`
	// Tasks start together on one agent. There must be at least one.
	Tasks []podTask `hcl:"task,block"`
}

type podTask struct {
	Name string `hcl:"name,label"`
	// Command is a line of shell.
	Command string `hcl:"command,optional"`
	// Args are a program and its arguments, instead of `command`.
	Args []string `hcl:"args,optional"`
	// Image is the container image.
	Image string `hcl:"image,optional"`
	// CPUs is the number of CPUs. By default, it's as for `mezzo run`.
	CPUs float64 `hcl:"cpus,optional"`
	// Mem is the memory, in MB. By default, it's as for `mezzo run`.
	Mem float64 `hcl:"mem,optional"`
	// Disk is the disk space, in MB.
	Disk float64 `hcl:"disk,optional"`
	// GPUs is the number of GPUs.
	GPUs int `hcl:"gpus,optional"`
	// Env has environment variables.
	Env map[string]string `hcl:"env,optional"`
	// Labels are the task's labels.
	Labels map[string]string `hcl:"labels,optional"`
	// URIs are files to download, as with `mezzo run --uri`.
	URIs []string `hcl:"uris,optional"`
	// Volumes are what to mount, as with `mezzo run --volume`.
	Volumes []string `hcl:"volumes,optional"`
}

// readPod returns the job that a file describes. f has the framework's user and role.
func readPod(path string, f *runFlags, principal string) (client.Job, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return client.Job{}, err
	}
	var pod podFile
	body, problems := hclfile.Parse(path, text)
	if !problems.HasErrors() {
		problems = gohcl.DecodeBody(body, nil, &pod)
	}
	if problems.HasErrors() {
		return client.Job{}, errors.Join(problems.Errs()...)
	}
	group, err := pod.group(f.user)
	if err != nil {
		return client.Job{}, fmt.Errorf("%s: %w", path, err)
	}
	for _, t := range pod.Tasks {
		f.gpus += float64(t.GPUs)
	}
	job := client.Job{Framework: f.framework(principal), Group: group}
	for _, name := range slices.Sorted(maps.Keys(pod.Constraints)) {
		job.Constraints = append(job.Constraints, client.Constraint{Name: name, Value: pod.Constraints[name]})
	}
	return job, nil
}

func (p *podFile) group(user string) (*mesos.Offer_Operation_LaunchGroup, error) {
	if len(p.Tasks) == 0 {
		return nil, errors.New(`there is no task; add a block like task "NAME" { command = "..." }`)
	}
	own, err := (&runFlags{cpus: 0.01, mem: 32, disk: 1, networks: p.Networks}).task(nil) // the least that an executor can have
	if err != nil {
		return nil, err
	}
	id := "pod-" + uuid.New().String()[:8]
	group := &mesos.Offer_Operation_LaunchGroup{TaskGroup: &mesos.TaskGroupInfo{}, Executor: &mesos.ExecutorInfo{
		Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: &id}, Resources: own.GetResources(), Container: own.GetContainer(),
	}}
	names := map[string]bool{"": true}
	for _, t := range p.Tasks {
		if names[t.Name] {
			return nil, fmt.Errorf("task %q: each task needs a name of its own", t.Name)
		}
		names[t.Name] = true
		info, err := t.info(p.Shared, user)
		if err != nil {
			return nil, fmt.Errorf("task %q: %w", t.Name, err)
		}
		info.TaskId.Value = new(id + "-" + t.Name)
		group.TaskGroup.Tasks = append(group.TaskGroup.Tasks, info)
	}
	return group, nil
}

func (t *podTask) info(shared []string, user string) (*mesos.TaskInfo, error) {
	command := t.Args
	switch {
	case t.Command != "" && len(t.Args) > 0:
		return nil, errors.New("set either command or args")
	case t.Command != "":
		command = []string{t.Command}
	case len(t.Args) == 0 && t.Image == "":
		return nil, errors.New("set command, args or image")
	}
	f := runFlags{
		name: t.Name, user: user, image: t.Image, cpus: cmp.Or(t.CPUs, 0.1), mem: cmp.Or(t.Mem, 32), disk: t.Disk, gpus: float64(t.GPUs),
		env: assignments(t.Env), labels: assignments(t.Labels), uris: t.URIs, volumes: t.Volumes,
	}
	info, err := f.task(command)
	if err != nil {
		return nil, err
	}
	info.Command.Shell, info.Command.Arguments = new(t.Command != ""), t.Args
	for i, path := range shared {
		c := container(info)
		c.Volumes = append(c.Volumes, &mesos.Volume{Mode: mesos.Volume_RW.Enum(), ContainerPath: &path, Source: &mesos.Volume_Source{
			Type:        mesos.Volume_Source_SANDBOX_PATH.Enum(),
			SandboxPath: &mesos.Volume_Source_SandboxPath{Type: mesos.Volume_Source_SandboxPath_PARENT.Enum(), Path: new(fmt.Sprint("shared-", i))},
		}})
	}
	return info, nil
}

// assignments returns NAME=VALUE for each entry, sorted.
func assignments(m map[string]string) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		all = append(all, name+"="+m[name])
	}
	return all
}
