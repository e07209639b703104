package cli

import (
	"crypto/rand"
	"fmt"
	"math"
	"regexp"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// object is a piece of a job's JSON. The job scheduler's own types aren't used, because linking them would slow this program's startup.
type object map[string]any

func (o object) add(name string, block object) {
	blocks, _ := o[name].([]object)
	o[name] = append(blocks, block)
}

// jobSpec converts the task that was built from the flags into a batch job. The job's name is the task's name plus a random suffix.
func (f *runFlags) jobSpec(job client.Job) object {
	name := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(job.Task.GetName()), "-")
	name = strings.TrimLeft(fmt.Sprintf("%.40s-%s", strings.Trim(name, "-"), strings.ToLower(rand.Text()[:8])), "-")
	task := f.jobTask(job.Task)
	spec := object{"name": name, "type": "batch", "one_off": true, "leased": true, "task": task}
	spec["restart"] = object{"timeout": f.timeout.String()}
	for _, c := range job.Constraints {
		spec.add("constraint", object{"attribute": c.Name, "is": c.Value})
	}
	for n, p := range job.Ports {
		task.add("port", object{"name": fmt.Sprint("p", n), "static": p.Agent, "to": p.Container, "protocol": p.Protocol})
	}
	f.addJobFiles(task, job.Task)
	return spec
}

func (f *runFlags) jobTask(t *mesos.TaskInfo) object {
	labels := map[string]string{}
	for _, l := range t.GetLabels().GetLabels() {
		labels[l.GetKey()] = l.GetValue()
	}
	delete(labels, imageUserLabel) // jobs always follow Docker's rules for users, so they don't need the label
	task := object{
		"cpus": f.cpus, "mem": f.mem, "disk": f.disk, "gpus": f.gpus, "user": f.user, "labels": labels, "networks": f.networks,
		"image": f.image, "force_pull": f.pull, "seccomp": f.seccomp,
	}
	switch c := t.GetCommand(); {
	case c.GetShell():
		task["command"] = c.GetValue()
	case f.image != "" && !f.args:
		task["entrypoint"] = c.GetArguments()
	default:
		task["args"] = c.GetArguments()
	}
	if f.gpus != math.Trunc(f.gpus) {
		task["gpus"], task["gpu_fraction"] = 0, f.gpus
	}
	if f.revocable {
		task["revocable"] = []string{"cpus", "mem"}
	}
	if f.grace > 0 {
		task["kill_timeout"] = f.grace.String()
	}
	if h := t.GetHealthCheck(); h != nil {
		task.add("health", object{
			"command": f.health.command, "number": h.GetHttp().GetPort(), "path": h.GetHttp().GetPath(), "loopback": h.GetHttp() != nil,
			"interval": f.health.interval.String(), "grace": f.health.grace.String(),
		})
	}
	addJobVariables(task, t)
	return task
}

func addJobVariables(task object, t *mesos.TaskInfo) {
	env := map[string]string{}
	for _, v := range t.GetCommand().GetEnvironment().GetVariables() {
		if stored := v.GetSecret().GetReference(); stored != nil {
			task.add("secret", object{"name": stored.GetName(), "key": stored.GetKey(), "env": v.GetName(), "plugin": true})
		} else {
			env[v.GetName()] = v.GetValue()
		}
	}
	task["env"] = env
}

// addJobFiles adds the uploads, downloads, identity tokens and volumes.
func (f *runFlags) addJobFiles(task object, t *mesos.TaskInfo) {
	for _, source := range f.uploads {
		task.add("upload", object{"source": source})
	}
	for _, uri := range f.uris {
		task.add("fetch", object{"uri": uri, "extract": true})
	}
	for _, v := range t.GetContainer().GetVolumes() {
		if token := v.GetSource().GetSecret(); token != nil {
			task.add("identity", object{"audience": token.GetReference().GetKey(), "path": v.GetContainerPath()})
			continue
		}
		named := v.GetSource().GetDockerVolume()
		volume := object{
			"path": v.GetContainerPath(), "read_only": v.GetMode() == mesos.Volume_RO, "host_path": v.GetSource().GetHostPath().GetPath(),
			"name": named.GetName(), "driver": named.GetDriver(), "team_prefix": named != nil,
		}
		for _, option := range named.GetDriverOptions().GetParameter() {
			volume[option.GetKey()] = option.GetValue() // the only option is size
		}
		task.add("volume", volume)
	}
}
