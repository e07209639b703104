package marathon

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	dockerrun "github.com/mezzo-cluster/mezzo/internal/container/docker"
)

// translation turns a definition into a job.
type translation struct {
	*definition
	task *job.Task
	// targets has what a check connects to, for each port of the definition.
	targets []target
	err     error // the first problem
}

func (t *translation) require(ok bool, field, format string, args ...any) bool {
	if !ok && t.err == nil {
		t.err = invalid(field, format, args...)
	}
	return ok
}

func (d *definition) warn(field, format string, args ...any) {
	d.warnings = append(d.warnings, warning{Path: "/" + field, Message: fmt.Sprintf(format, args...)})
}

// spec returns the job that runs an app in a role.
func (d *definition) spec(role string) (job.Spec, error) {
	if d.pod != nil {
		return d.podSpec(role)
	}
	s := job.Spec{Name: d.ID[1:], Type: job.Service, Count: &d.Instances, Meta: map[string]string{job.AppKey: d.encode()}, Task: job.Task{
		Command: d.Cmd, Args: d.Args, User: d.User, Labels: d.Labels, CPUs: d.CPUs, Mem: d.Mem, Disk: d.Disk, GPUs: d.GPUs,
	}}
	t := &translation{definition: d, task: &s.Task}
	t.require(d.Cmd != "" || len(d.Args) > 0 || d.Container.Docker.Image != "", "cmd", "an app needs cmd, args or a container with an image")
	t.require(d.Instances >= 0 && d.Instances <= job.MaxCount, "instances", "must be between 0 and %d", job.MaxCount)
	t.addPlacement(&s, role)
	if d.TaskKillGracePeriodSeconds != nil {
		s.Task.KillTimeout = seconds(*d.TaskKillGracePeriodSeconds)
	}
	s.Task.Fetch = each(d.Fetch, func(f fetch) job.Fetch {
		t.require(f.URI != "", "fetch/uri", "must not be empty")
		t.require(f.DestPath == "" || filepath.IsLocal(f.DestPath), "fetch/destPath", "%.200q must be a path in the sandbox", f.DestPath)
		return job.Fetch{URI: f.URI, File: f.DestPath, Extract: *f.Extract, Executable: f.Executable, Cache: f.Cache}
	})
	t.addEnvironment()
	t.addContainer()
	t.addLinux()
	t.addNetworks()
	t.addChecks()
	s.Constraints, s.Update, s.Restart = each(d.Constraints, t.constraint), t.update(), t.restart()
	return s, t.err
}

func seconds(n float64) job.Duration { return job.Duration(decimal(n) + "s") }

// decimal formats a number with a point, as Marathon does. Start scripts cut it off there.
func decimal(n float64) string {
	if n == math.Trunc(n) {
		return strconv.FormatFloat(n, 'f', 1, 64)
	}
	return strconv.FormatFloat(n, 'f', -1, 64)
}

var notInName = regexp.MustCompile(`\W+`)

// maxLabelVariable is the size from which a label gets no variable.
const maxLabelVariable = 512

func (t *translation) addEnvironment() {
	env := map[string]string{
		"MARATHON_APP_ID": t.ID, "MARATHON_APP_RESOURCE_CPUS": decimal(t.CPUs), "MARATHON_APP_RESOURCE_MEM": decimal(t.Mem),
		"MARATHON_APP_RESOURCE_DISK": decimal(t.Disk), "MARATHON_APP_RESOURCE_GPUS": strconv.Itoa(t.GPUs),
	}
	if image := t.Container.Docker.Image; image != "" {
		env["MARATHON_APP_DOCKER_IMAGE"] = image
	}
	var labels []string
	for _, key := range slices.Sorted(maps.Keys(t.Labels)) {
		if name := strings.ToUpper(notInName.ReplaceAllString(key, "_")); max(len(name), len(t.Labels[key])) < maxLabelVariable {
			env["MARATHON_APP_LABEL_"+name], labels = t.Labels[key], append(labels, name)
		}
	}
	env["MARATHON_APP_LABELS"] = strings.Join(labels, " ")
	for _, name := range slices.Sorted(maps.Keys(t.Env)) {
		var ref secretReference
		t.warnings = append(t.warnings, dropUnknown(t.Env[name], reflect.TypeOf(ref), "/env/"+name)...)
		if text, ok := t.Env[name].(string); ok {
			env[name] = text
		} else if t.require(convert(t.Env[name], &ref) == nil, "env/"+name, `must be a string, or {"secret": NAME}`) {
			t.addSecret(ref.Secret, job.Secret{Env: name})
		}
	}
	t.task.Env, t.task.EnvAliases = env, map[string]string{"MARATHON_APP_VERSION": "MEZZO_VERSION_TIME"}
}

func (t *translation) addSecret(name string, use job.Secret) {
	use.Name = t.Secrets[name].Source
	if t.require(use.Name != "" && len(use.Name) <= 256, "secrets", "%q needs a source of up to 256 bytes", name) {
		t.task.Secrets = append(t.task.Secrets, use)
	}
}

func (t *translation) addContainer() {
	d := t.Container.Docker
	t.require(slices.Contains([]string{"", "DOCKER", "MESOS"}, t.Container.Type), "container/type", "must be DOCKER or MESOS")
	t.task.Image, t.task.ForcePull, t.task.Privileged = d.Image, d.ForcePullImage, d.Privileged
	if d.Image != "" {
		t.useImage()
	}
	for n, p := range d.Parameters {
		field := fmt.Sprint("container/docker/parameters/", n)
		if ignored, err := dockerrun.Check(p.Key, p.Value); t.require(err == nil, field, "%v", err) && ignored != "" {
			t.warn(field, "%s", ignored)
		}
		t.task.DockerParameters = append(t.task.DockerParameters, p.Key+"="+p.Value)
	}
	if d.PullConfig != nil {
		t.addSecret(d.PullConfig.Secret, job.Secret{Pull: true})
	}
	for _, v := range t.Container.Volumes {
		if v.Secret != "" {
			t.addSecret(v.Secret, job.Secret{File: v.ContainerPath})
		} else if v.Persistent != nil {
			t.addPersistent(v)
		} else {
			t.task.Volumes = append(t.task.Volumes, t.volume(v))
		}
	}
}

func (t *translation) addLinux() {
	linux := t.Container.LinuxInfo
	t.task.TTY, t.task.Seccomp, t.task.ShmSize = t.TTY, linux.Seccomp.ProfileName, linux.IPCInfo.ShmSize
	if linux.Seccomp.Unconfined {
		t.require(t.task.Seccomp == "", "container/linuxInfo/seccomp", "can't have a profileName and be unconfined")
		t.task.Seccomp = "unconfined"
	}
	mode := strings.ToUpper(cmp.Or(linux.IPCInfo.Mode, "PRIVATE"))
	t.task.ShareIPC = mode == "SHARE_PARENT"
	t.require(t.task.ShareIPC || mode == "PRIVATE", "container/linuxInfo/ipcInfo/mode", "must be PRIVATE or SHARE_PARENT")
	for name, limit := range map[string]any{"cpus": t.ResourceLimits.CPUs, "mem": t.ResourceLimits.Mem} {
		number, _ := limit.(float64)
		if limit != nil && t.require(number > 0 || limit == "unlimited", "resourceLimits/"+name, `must be a positive number or "unlimited"`) {
			if t.task.Limits == nil {
				t.task.Limits = map[string]float64{}
			}
			t.task.Limits[name] = number
		}
	}
}

// useImage follows Marathon, where only a DOCKER container runs as its image's USER, and HEALTHCHECK has no effect. Labels override that.
func (t *translation) useImage() {
	if value, found := t.Labels[job.ImageUserLabel]; found || t.Container.Type == "MESOS" {
		t.task.ImageUser = new(value == "true")
	}
	if len(t.HealthChecks) == 0 {
		t.task.ImageHealthCheck = new(t.Labels[job.ImageHealthLabel] == "true")
	}
}

func (t *translation) volume(v volume) job.Volume {
	t.require(v.Mode == "" || v.Mode == "RO" || v.Mode == "RW", "container/volumes/mode", "must be RO or RW")
	out := job.Volume{Path: v.ContainerPath, HostPath: v.HostPath, ReadOnly: v.Mode == "RO", Options: map[string]string{}}
	if e := v.External; e != nil {
		out.Name, out.Driver, out.Shared = e.Name, e.Options["dvdi/driver"], e.Shared
		t.require(e.Provider == "dvdi" && out.Driver != "", "container/volumes/external", "needs the provider dvdi, and the option dvdi/driver")
		twice := slices.ContainsFunc(t.task.Volumes, func(o job.Volume) bool { return o.Name == out.Name && o.Driver == out.Driver })
		t.require(!twice, "container/volumes/external", "the volume %.200q appears twice", out.Name)
		for key, value := range e.Options {
			if name, ok := strings.CutPrefix(key, "dvdi/"); ok && name != "driver" {
				out.Options[name] = value
			}
		}
		if e.Size > 0 && out.Local() { // that driver would count bytes
			out.Size = strconv.Itoa(e.Size) + "GiB"
		} else if e.Size > 0 {
			out.Options["size"] = strconv.Itoa(e.Size)
		}
	}
	return out
}

func (t *translation) constraint(words []string) (c job.Constraint) {
	if !t.require(len(words) == 2 || len(words) == 3, "constraints", "%q must have a field, an operator and perhaps a value", words) {
		return c
	}
	value := strings.Join(words[2:], "")
	switch strings.ToUpper(words[1]) {
	case "UNIQUE":
		c.MaxPer = 1
	case "CLUSTER":
		c.Is, c.Same = value, value == ""
	case "IS":
		c.Is = value
	case "LIKE":
		c.Like = value
	case "UNLIKE":
		c.Unlike = value
	case "GROUP_BY":
		c.GroupBy, _ = strconv.Atoi(cmp.Or(value, "1"))
	case "MAX_PER":
		c.MaxPer, _ = strconv.Atoi(value)
	}
	t.require(c != job.Constraint{}, "constraints", "%q has an unknown operator, or lacks a valid value", words)
	c.Attribute = strings.TrimPrefix(words[0], "@")
	return c
}

// update returns the settings with which a deployment goes on until it succeeds or is canceled.
func (t *translation) update() *job.Update {
	const roundingError = 1e-9
	n, healthy, over := float64(t.Instances), t.UpgradeStrategy.MinimumHealthCapacity, t.UpgradeStrategy.MaximumOverCapacity
	t.require(min(healthy, over) >= 0 && max(healthy, over) <= 1, "upgradeStrategy", "capacities must be between 0 and 1")
	unavailable, surge := int(n*(1-healthy)+roundingError), int(n*over+roundingError)
	if unavailable+surge == 0 {
		surge = 1
	}
	return &job.Update{
		MaxSurge: &surge, MaxUnavailable: unavailable, HealthyFor: "0s", Drain: "1s", Deadline: "0s", MaxFailures: new(0), AutoRollback: new(false),
	}
}

func (t *translation) restart() *job.Restart {
	var unreachable struct{ InactiveAfterSeconds, ExpungeAfterSeconds float64 }
	t.warnings = append(t.warnings, dropUnknown(t.UnreachableStrategy, reflect.TypeOf(unreachable), "/unreachableStrategy")...)
	if t.UnreachableStrategy == "disabled" {
		unreachable.InactiveAfterSeconds = (365 * 24 * time.Hour).Seconds()
	} else {
		t.require(convert(t.UnreachableStrategy, &unreachable) == nil, "unreachableStrategy", `must be "disabled", or have inactiveAfterSeconds`)
	}
	return &job.Restart{
		Delay: seconds(t.BackoffSeconds), Factor: t.BackoffFactor, MaxDelay: seconds(t.MaxLaunchDelaySeconds),
		Unreachable: seconds(unreachable.InactiveAfterSeconds),
	}
}
