package marathon

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
)

// podTranslation turns a pod into a job. It translates the pod and each container as if they were apps, so that a field
// means the same in a pod as in an app.
type podTranslation struct {
	*pod
	problems translation
	role     string
}

// maxContainers limits a pod's containers, to bound the work that is done before the job is validated.
const maxContainers = 32

var validName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func (d *definition) podSpec(role string) (job.Spec, error) {
	t := &podTranslation{d.pod, translation{definition: d}, role}
	if t.check(); t.problems.err != nil {
		return job.Spec{}, t.problems.err
	}
	s := t.asApp("", t.scheduling())
	own := t.ExecutorResources
	total := &s.Task
	total.Command, total.Env, total.EnvAliases, s.Meta = "", nil, nil, map[string]string{job.AppKey: d.encode()}
	total.CPUs, total.Mem, total.Disk = max(rounded(own.CPUs), job.MinExecutorCPUs), max(rounded(own.Mem), job.MinExecutorMem), max(rounded(own.Disk), job.MinExecutorDisk)
	for n := range t.Containers {
		c := t.container(fmt.Sprintf("containers/%d/", n), &t.Containers[n])
		total.Containers = append(total.Containers, c)
		total.CPUs, total.Mem, total.Disk = rounded(total.CPUs+c.Task.CPUs), rounded(total.Mem+c.Task.Mem), rounded(total.Disk+c.Task.Disk)
		total.GPUs += c.Task.GPUs
	}
	return s, t.problems.err
}

// rounded rounds a resource amount as the master does, so that the executor's and containers' amounts add up to the pod's total.
func rounded(amount float64) float64 { return math.Round(amount*1000) / 1000 }

func (t *podTranslation) check() {
	require, own := t.problems.require, t.ExecutorResources
	require(len(t.Containers) > 0 && len(t.Containers) <= maxContainers, "containers", "a pod needs 1 to %d", maxContainers)
	require(t.Scaling.Kind == "fixed", "scaling/kind", "must be fixed")
	require(min(own.CPUs, own.Mem, own.Disk) >= 0 && own.GPUs == 0, "executorResources", "must not be negative, or have gpus")
	named := func(field string, names []string) {
		seen := map[string]bool{}
		for _, name := range names {
			require(validName.MatchString(name) && !seen[name], field, "%q must be a unique name with up to 63 lowercase letters, digits and dashes", name)
			seen[name] = true
		}
	}
	named("containers", each(t.Containers, func(c podContainer) string { return c.Name }))
	named("volumes", each(t.Volumes, func(v podVolume) string { return v.Name }))
	named("containers/endpoints", each(t.endpoints(), func(e endpoint) string { return e.Name }))
	listening := map[string]bool{}
	for _, e := range t.endpoints() {
		require(e.ContainerPort == nil || !t.joins(hostMode), "containers/endpoints", "%s can't have a containerPort in the mode host", e.Name)
		require(e.ContainerPort != nil || !t.joins(containerMode), "containers/endpoints", "%s needs a containerPort in the mode container", e.Name)
		if key := fmt.Sprint(number(e.ContainerPort), e.transport()); number(e.ContainerPort) != 0 {
			require(!listening[key], "containers/endpoints", "%s has the containerPort of another endpoint", e.Name)
			listening[key] = true
		}
	}
}

func number(port *int) int { return *cmp.Or(port, new(0)) }

// transport returns the protocol for the job's port. Marathon accepts any word, such as "http", so everything but "udp" means TCP.
func (e endpoint) transport() string {
	isUDP := func(protocol string) bool { return strings.EqualFold(protocol, "udp") }
	switch others := slices.DeleteFunc(slices.Clone(e.Protocol), isUDP); len(others) {
	case len(e.Protocol):
		return "tcp"
	case 0:
		return "udp"
	}
	return "tcp,udp"
}

// podPaths rewrites the field paths in error messages from an app's format to a pod's or a container's.
var podPaths = strings.NewReplacer(
	"/instances", "scaling/instances", "/upgradeStrategy", "scheduling/upgrade", "/constraints", "scheduling/placement/constraints",
	"/acceptedResourceRoles", "scheduling/placement/acceptedResourceRoles", "/killSelection", "scheduling/killSelection",
	"/unreachableStrategy", "scheduling/unreachableStrategy", "/container/portMappings", "endpoints", "/container/volumes", "volumes",
	"/container/", "", "/env/", "environment/", "/healthChecks", "healthCheck", "/fetch", "artifacts",
)

// asApp adds the pod's networks and endpoints to an app, and translates the app to a job. Field paths in messages get the given prefix.
func (t *podTranslation) asApp(at string, app object) (s job.Spec) {
	path := func(field any) string { return at + strings.TrimPrefix(podPaths.Replace(fmt.Sprint(field)), "/") }
	app["id"], app["networks"], app["requirePorts"] = t.problems.ID, t.Networks, t.joins(hostMode)
	if container, _ := app["container"].(object); t.joins(hostMode) {
		app["portDefinitions"] = each(t.endpoints(), func(e endpoint) object {
			return object{"name": e.Name, "protocol": e.transport(), "port": e.HostPort}
		})
	} else {
		container["portMappings"] = each(t.endpoints(), func(e endpoint) object {
			return object{"name": e.Name, "protocol": e.transport(), "containerPort": e.ContainerPort, "hostPort": e.HostPort, "networkNames": e.NetworkNames}
		})
	}
	var fields object
	var d *definition
	err := convert(app, &fields)
	if dropNulls(fields); err == nil {
		d, err = parse(fields, nil)
	}
	if err == nil {
		s, err = d.spec(t.role)
		for _, w := range d.warnings {
			if at == "" || !strings.HasPrefix(w.Path, "/networks") {
				t.problems.warn(path(w.Path), "%s", w.Message)
			}
		}
	}
	if r, ok := errors.AsType[*refusal](err); ok && len(r.Details) > 0 {
		r.Details[0]["path"] = "/" + path(r.Details[0]["path"])
	}
	t.problems.err = cmp.Or(t.problems.err, err)
	return s
}

// scheduling returns an app definition with the pod-level settings.
func (t *podTranslation) scheduling() object {
	s, volumes := t.Scheduling, []object{}
	for _, v := range t.Volumes {
		if v.Persistent != nil {
			volumes = append(volumes, object{"containerPath": v.Name, "mode": "RW", "persistent": v.Persistent})
		}
	}
	return object{
		"cmd": "true", "instances": t.problems.Instances, "role": t.Role, "labels": t.Labels,
		"container":       object{"type": "MESOS", "volumes": volumes, "linuxInfo": t.LinuxInfo},
		"upgradeStrategy": s.Upgrade, "killSelection": s.KillSelection, "unreachableStrategy": s.UnreachableStrategy,
		"backoffSeconds": s.Backoff.Backoff, "backoffFactor": s.Backoff.BackoffFactor, "maxLaunchDelaySeconds": s.Backoff.MaxLaunchDelay,
		"acceptedResourceRoles": s.Placement.AcceptedResourceRoles,
		"constraints":           each(s.Placement.Constraints, func(c podConstraint) []string { return []string{c.FieldName, c.Operator, c.Value} }),
	}
}

func overlay[T any](pod, container map[string]T) map[string]T {
	all := map[string]T{}
	maps.Copy(all, pod)
	maps.Copy(all, container)
	return all
}

func (t *podTranslation) container(at string, c *podContainer) job.Container {
	out := job.Container{Name: c.Name, Entrypoint: c.Exec.OverrideEntrypoint, ShareCgroups: t.LegacySharedCgroups}
	require, run, r, env := t.problems.require, c.Exec.Command, c.Resources, overlay(t.Environment, c.Environment)
	require(run.Shell != "" || len(run.Argv) > 0 || c.Image.ID != "", at+"exec", "a container needs a command or an image")
	require(c.Image.ID == "" || cmp.Or(c.Image.Kind, "DOCKER") == "DOCKER", at+"image/kind", "must be DOCKER")
	require(isEmpty(c.ResourceLimits) || !t.LegacySharedCgroups, at+"resourceLimits", "doesn't go with legacySharedCgroups")
	container := object{"type": "MESOS", "volumes": t.mounts(at, c, &out), "linuxInfo": c.LinuxInfo}
	if c.Image.ID != "" {
		container["docker"] = docker{Image: c.Image.ID, ForcePullImage: c.Image.ForcePull, PullConfig: c.Image.PullConfig}
	}
	if c.Check != nil {
		t.problems.warn(at+"check", "ignored, because a pod's status has no place for its result")
	}
	out.Task = t.asApp(at, object{
		"cmd": run.Shell, "args": run.Argv, "user": cmp.Or(c.User, t.User), "env": env, "labels": overlay(t.Labels, c.Labels), "secrets": t.Secrets,
		"cpus": cmp.Or(rounded(r.CPUs), 0.1), "mem": cmp.Or(rounded(r.Mem), 128), "disk": rounded(r.Disk), "gpus": r.GPUs, "resourceLimits": c.ResourceLimits,
		"container": container, "fetch": c.Artifacts, "tty": c.TTY, "healthChecks": t.healthChecks(at+"healthCheck", c),
		"taskKillGracePeriodSeconds": c.Lifecycle.KillGracePeriodSeconds,
	}).Task
	if t.problems.err != nil {
		return out
	}
	out.Task.Ports, out.Task.Networks, out.Task.NetworkLabels = nil, nil, nil
	for _, e := range c.Endpoints {
		if e.HostPort != nil {
			out.Ports = append(out.Ports, e.Name)
		}
	}
	t.renameVariables(&out, env)
	return out
}

// mounts translates a container's mounts. Ephemeral and persistent volumes go into out.Mounts. The rest are returned as app volumes.
func (t *podTranslation) mounts(at string, c *podContainer, out *job.Container) (volumes []volume) {
	for _, m := range c.VolumeMounts {
		n := slices.IndexFunc(t.Volumes, func(v podVolume) bool { return v.Name == m.Name })
		if !t.problems.require(n >= 0 && m.MountPath != "", at+"volumeMounts", "%q must be one of the pod's volumes, and have a mountPath", m.Name) {
			continue
		}
		switch v := t.Volumes[n]; {
		case v.Secret != "":
			volumes = append(volumes, volume{ContainerPath: m.MountPath, Secret: v.Secret})
		case v.Host != "" && m.ReadOnly:
			volumes = append(volumes, volume{ContainerPath: m.MountPath, HostPath: v.Host, Mode: "RO"})
		case v.Host != "":
			volumes = append(volumes, volume{ContainerPath: m.MountPath, HostPath: v.Host, Mode: "RW"})
		case v.Persistent != nil:
			out.Mounts = append(out.Mounts, job.Mount{Path: m.MountPath, Folder: v.Name, ReadOnly: m.ReadOnly})
		default: // ephemeral; the folder can't collide with a persistent volume, whose name never has a dot
			out.Mounts = append(out.Mounts, job.Mount{Path: m.MountPath, Folder: "volume." + v.Name, ReadOnly: m.ReadOnly})
		}
	}
	return volumes
}

func (t *podTranslation) healthChecks(at string, c *podContainer) []healthCheck {
	from := c.HealthCheck
	if from == nil {
		return nil
	}
	h := healthCheck{
		Protocol: "COMMAND", GracePeriodSeconds: from.GracePeriodSeconds, IntervalSeconds: from.IntervalSeconds, TimeoutSeconds: from.TimeoutSeconds,
		DelaySeconds: from.DelaySeconds, MaxConsecutiveFailures: from.MaxConsecutiveFailures,
	}
	switch {
	case from.HTTP != nil && from.TCP == nil && from.Exec == nil:
		h.Protocol, h.Path = "MESOS_"+cmp.Or(from.HTTP.Scheme, "HTTP"), from.HTTP.Path
	case from.HTTP == nil && from.TCP != nil && from.Exec == nil:
		h.Protocol = "MESOS_TCP"
	case t.problems.require(from.HTTP == nil && from.TCP == nil && from.Exec != nil, at, "needs one of http, tcp and exec"):
		h.Command.Value = cmp.Or(from.Exec.Command.Shell, shell.Quote(from.Exec.Command.Argv...))
	}
	if target := cmp.Or(from.HTTP, from.TCP); target != nil {
		isTarget := func(e endpoint) bool { return e.Name == target.Endpoint }
		t.problems.require(slices.ContainsFunc(c.Endpoints, isTarget), at, "the container has no endpoint named %q", target.Endpoint)
		h.PortIndex = new(slices.IndexFunc(t.endpoints(), isTarget))
	}
	return []healthCheck{h}
}

// renameVariables converts a container's generated variables from app names to pod names. Variables that the user declared are kept.
func (t *podTranslation) renameVariables(c *job.Container, declared object) {
	env, aliases := map[string]string{"MARATHON_CONTAINER_ID": c.Name}, map[string]string{"MARATHON_APP_VERSION": c.Task.EnvAliases["MARATHON_APP_VERSION"]}
	for _, e := range t.endpoints() {
		name, inner := strings.TrimPrefix(variable(e.Name), "PORT_"), number(e.ContainerPort)
		set := func(prefix string, port int) {
			if port != 0 {
				env[prefix+name] = strconv.Itoa(port)
			} else if e.HostPort != nil {
				aliases[prefix+name] = variable(e.Name)
			} else {
				env[prefix+name] = c.Task.Env[variable(e.Name)]
			}
		}
		if set("ENDPOINT_", inner); e.HostPort != nil {
			set("EP_HOST_", 0)
		}
		if e.ContainerPort != nil {
			set("EP_CONTAINER_", inner)
		}
	}
	for name, value := range c.Task.Env {
		if declared[name] != nil {
			env[name] = value
		} else if !strings.HasPrefix(name, "PORT") {
			env[strings.Replace(name, "MARATHON_APP_RESOURCE_", "MARATHON_CONTAINER_RESOURCE_", 1)] = value
		}
	}
	c.Task.Env, c.Task.EnvAliases = env, aliases
}
