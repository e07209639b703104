package command

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// runSpec converts the task of `mezzo run` into a batch job. It also returns the values of the job's own secrets.
func runSpec(r jobtask.OneOff) (job.Spec, map[string][]byte) {
	spec := job.Spec{Name: runName(r.Task.GetName()), Type: job.Batch, OneOff: true, Leased: true, Task: runTask(r.Task)}
	spec.Restart = &job.Restart{Timeout: durationOf(r.Task.GetMaxCompletionTime())}
	for _, c := range r.Constraints {
		spec.Constraints = append(spec.Constraints, job.Constraint{Attribute: c.Name, Is: c.Value})
	}
	for n, p := range r.Ports {
		port := job.Port{Name: fmt.Sprint("p", n), Static: int(p.Agent), To: int(p.Container), Protocol: p.Protocol}
		spec.Task.Ports = append(spec.Task.Ports, port)
	}
	for _, source := range r.Uploads {
		spec.Task.Uploads = append(spec.Task.Uploads, job.Upload{Source: source})
	}
	if r.Gang != nil {
		makeGang(&spec, r.Gang)
	}
	secrets := addVariables(&spec, r.Task.GetCommand().GetEnvironment())
	return spec, secrets
}

// runName returns a valid name for a job: the task's name plus a random suffix.
func runName(task string) string {
	name := regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(strings.ToLower(task), "-")
	return strings.TrimLeft(fmt.Sprintf("%.40s-%s", strings.Trim(name, "-"), strings.ToLower(rand.Text()[:8])), "-")
}

// durationOf converts a duration. Without one, the job gets its default.
func durationOf(d *mesos.DurationInfo) job.Duration {
	if d == nil {
		return ""
	}
	return job.Duration(time.Duration(d.GetNanoseconds()).String())
}

func seconds(n float64) job.Duration { return job.Duration(fmt.Sprintf("%.3fs", n)) }

func makeGang(spec *job.Spec, g *jobtask.Gang) {
	spec.Gang, spec.Count = true, &g.Count
	if g.PerHost > 0 {
		spec.Constraints = append(spec.Constraints, job.Constraint{Attribute: "hostname", MaxPer: g.PerHost})
	}
	if g.Same != "" {
		spec.Constraints = append(spec.Constraints, job.Constraint{Attribute: g.Same, Same: true})
	}
}

func runTask(info *mesos.TaskInfo) job.Task {
	command := info.GetCommand()
	t := job.Task{User: command.GetUser(), Labels: map[string]string{}, KillTimeout: durationOf(info.GetKillPolicy().GetGracePeriod())}
	addResources(&t, info.GetResources())
	addContainer(&t, info.GetContainer())
	switch {
	case command.GetShell():
		t.Command = command.GetValue()
	case t.Image != "" && command.GetValue() != "":
		t.Entrypoint = command.GetArguments()
	default:
		t.Args = command.GetArguments()
	}
	for _, l := range info.GetLabels().GetLabels() {
		t.Labels[l.GetKey()] = l.GetValue()
	}
	if t.Image != "" && t.Labels[job.ImageUserLabel] != "true" {
		t.ImageUser = new(false)
	}
	delete(t.Labels, job.ImageUserLabel) // the scheduler sets it
	for _, uri := range command.GetUris() {
		t.Fetch = append(t.Fetch, job.Fetch{URI: uri.GetValue(), Extract: true})
	}
	if h := info.GetHealthCheck(); h != nil {
		t.Health = []job.Check{{
			Command: h.GetCommand().GetValue(), Number: int(h.GetHttp().GetPort()), Path: h.GetHttp().GetPath(), Loopback: h.GetHttp() != nil,
			Interval: seconds(h.GetIntervalSeconds()), Grace: seconds(h.GetGracePeriodSeconds()),
		}}
	}
	return t
}

func addResources(t *job.Task, all []*mesos.Resource) {
	amounts := map[string]float64{}
	for _, r := range all {
		amounts[r.GetName()] = r.GetScalar().GetValue()
		if r.GetRevocable() != nil {
			t.Revocable = append(t.Revocable, r.GetName())
		}
	}
	t.CPUs, t.Mem, t.Disk = amounts["cpus"], amounts["mem"], amounts["disk"]
	if gpus := amounts["gpus"]; gpus == math.Trunc(gpus) {
		t.GPUs = int(gpus)
	} else {
		t.GPUFraction = gpus
	}
}

func addContainer(t *job.Task, c *mesos.ContainerInfo) {
	image, seccomp := c.GetMesos().GetImage(), c.GetLinuxInfo().GetSeccomp()
	t.Image = cmp.Or(c.GetDocker().GetImage(), image.GetDocker().GetName())
	t.ForcePull = c.GetDocker().GetForcePullImage() || !image.GetCached()
	t.Seccomp = seccomp.GetProfileName()
	if seccomp.GetUnconfined() {
		t.Seccomp = "unconfined"
	}
	if size := c.GetTtyInfo().GetWindowSize(); size != nil {
		t.TTY = true
		t.TTYSize = job.TTYSize{Rows: uint16(size.GetRows()), Columns: uint16(size.GetColumns())} //nolint:gosec // a terminal's size has 16 bits
	}
	for _, n := range c.GetNetworkInfos() {
		t.Networks = append(t.Networks, n.GetName())
	}
	for _, v := range c.GetVolumes() {
		addVolume(t, v)
	}
}

func addVolume(t *job.Task, v *mesos.Volume) {
	if token := v.GetSource().GetSecret(); token != nil {
		t.Identities = append(t.Identities, job.Identity{Audience: token.GetReference().GetKey(), Path: v.GetContainerPath()})
		return
	}
	named := v.GetSource().GetDockerVolume()
	volume := job.Volume{
		Path: v.GetContainerPath(), ReadOnly: v.GetMode() == mesos.Volume_RO, HostPath: v.GetSource().GetHostPath().GetPath(),
		Name: named.GetName(), Driver: named.GetDriver(), TeamPrefix: named != nil, Image: v.GetImage().GetDocker().GetName(),
	}
	for _, option := range named.GetDriverOptions().GetParameter() {
		volume.Size = option.GetValue() // the only option is size
	}
	t.Volumes = append(t.Volumes, volume)
	t.ForcePull = t.ForcePull || !v.GetImage().GetCached()
}

// addVariables adds an environment to a job, and returns the secret values in it. The spec has only their names, since viewers can read it.
func addVariables(spec *job.Spec, env *mesos.Environment) (secrets map[string][]byte) {
	t := &spec.Task
	t.Env, secrets = map[string]string{}, map[string][]byte{}
	for _, v := range env.GetVariables() {
		switch stored := v.GetSecret().GetReference(); {
		case stored != nil:
			t.Secrets = append(t.Secrets, job.Secret{Name: stored.GetName(), Key: stored.GetKey(), Env: v.GetName(), Plugin: true})
		case v.GetSecret() != nil:
			name := spec.OwnSecret(v.GetName())
			t.Secrets = append(t.Secrets, job.Secret{Name: name, Env: v.GetName()})
			secrets[name] = v.GetSecret().GetValue().GetData()
		default:
			t.Env[v.GetName()] = v.GetValue()
		}
	}
	return secrets
}
