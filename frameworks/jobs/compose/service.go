package compose

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
)

// service holds the state for translating one Compose service into a job.
type service struct {
	*translator
	name string
	// config has the keys that haven't been translated yet.
	config   types.ServiceConfig
	spec     job.Spec
	task     *job.Task
	waitsFor []*service
	// fillers are the services that populate the volumes that this service mounts read-only.
	fillers []*service
	// copied lists the container paths of mounted files that get a read-only copy instead of a volume.
	copied []string
}

func (s *service) key(parts ...string) key { return key{"services", s.name}.with(parts...) }

func (s *service) translate() {
	c := &s.config
	c.Deploy = cmp.Or(c.Deploy, &types.DeployConfig{})
	c.Profiles, c.Extends, c.EnvFiles, c.LabelFiles = nil, nil, nil, nil // compose-go has applied them
	s.refuseImpossible()
	s.extendType()
	s.image()
	s.process()
	s.environment()
	s.protections()
	s.rights()
	s.kernel()
	s.replicas()
	s.restart()
	s.healthcheck()
	s.network()
	s.volumes()
	s.secrets()
	s.configs()
	s.resources()
	s.placement()
	s.extend()
	if s.preview {
		s.makePreview()
	}
}

// finish validates the job. Call it after all services are translated, because translating one service can change another's job.
func (s *service) finish() {
	s.warnOfLeftovers(s.key(), s.config)
	if k := s.key("mem_swappiness"); s.has(k) { // warnOfLeftovers misses an explicit 0
		s.noEffect(k)
	}
	if s.refused() {
		return // a refused setting leaves the job incomplete, so don't validate it
	}
	trial := s.spec
	if err := trial.Normalize(); err != nil {
		s.refuse(s.key(), "%v", err)
	}
}

func (s *service) refuseImpossible() {
	c := &s.config
	if take(&c.Provider) != nil {
		s.refuse(s.key("provider"), "provider needs a plugin of Docker; create the resource yourself, and pass its address in environment")
	}
	if len(take(&c.Models)) > 0 {
		s.refuse(s.key("models"), "models need Docker's model runner; add a service that serves the model")
	}
	if take(&c.UseAPISocket) {
		s.refuse(s.key("use_api_socket"), "use_api_socket can't work, because Mezzo runs containers without Docker; remove it")
	}
	if len(take(&c.PreStart)) > 0 {
		s.refuse(s.key("pre_start"), "pre_start isn't supported; make the step a service, and depend on it with %s",
			types.ServiceConditionCompletedSuccessfully)
	}
}

func (s *service) image() {
	c := &s.config
	s.task.Image = take(&c.Image)
	s.build()
	if _, err := reference.ParseAnyReference(s.task.Image); err != nil && s.task.Image != "" {
		s.refuse(s.key("image"), "%q isn't the name of an image; if the name has a variable, check that it's set", s.task.Image)
	}
	if c.PullPolicy == types.PullPolicyAlways || c.PullPolicy == types.PullPolicyMissing {
		s.task.ForcePull = take(&c.PullPolicy) == types.PullPolicyAlways
	}
}

func (s *service) process() {
	c, t := &s.config, s.task
	t.User, t.WorkingDir, t.TTY, t.Labels = take(&c.User), take(&c.WorkingDir), take(&c.Tty), orNil(take(&c.Labels))
	command, entrypoint := take(&c.Command), take(&c.Entrypoint)
	t.Args, t.Entrypoint = append(t.Args, command...), append(t.Entrypoint, entrypoint...)
	switch cleared := entrypoint != nil && strings.Join(entrypoint, "") == ""; {
	case cleared && len(command) == 0:
		s.refuse(s.key("entrypoint"), "an empty entrypoint leaves nothing to run; add a command")
	case cleared:
		t.Entrypoint = []string{""}
	case entrypoint == nil && command != nil && len(command) == 0:
		s.warn(s.key("command"), "an empty command has no effect: the image's CMD applies unless you set entrypoint")
	}
	if grace := take(&c.StopGracePeriod); grace != nil {
		t.KillTimeout = duration(grace)
	}
	s.parameter("stop_signal", "stop-signal", take(&c.StopSignal))
	c.Init = nil // `init` needs no translation, because every container has an init process
}

func (s *service) environment() {
	env := map[string]string{}
	for name, value := range take(&s.config.Environment) {
		if value != nil { // skip a variable that has no value, instead of setting it to ""
			env[name] = *value
		}
	}
	// Like Docker, don't set HOST or PORT, because many applications take their listen address from those variables.
	s.task.Env, s.task.NoAddressEnv = orNil(env), true
}

// rights translates the keys that give a container access to its host. The policies decide whether the team may use them.
func (s *service) rights() {
	c := &s.config
	s.task.Privileged = take(&c.Privileged)
	s.parameter("cap_add", "cap-add", take(&c.CapAdd)...)
	s.parameter("cap_drop", "cap-drop", take(&c.CapDrop)...)
	s.parameter("group_add", "group-add", take(&c.GroupAdd)...)
	s.parameter("pid", "pid", take(&c.Pid))
	s.parameter("cgroup", "cgroupns", take(&c.Cgroup))
	if take(&c.ReadOnly) {
		s.parameter("read_only", "read-only", "true")
	}
	for _, d := range take(&c.Devices) {
		s.parameter("devices", "device", d.Source+":"+cmp.Or(d.Target, d.Source)+":"+d.Permissions)
	}
	if c.Runtime != "" && c.Runtime != "nvidia" { // s.gpus handles the nvidia runtime
		s.inform(s.key("runtime"), "it can only run on an agent that has the runtime %s", c.Runtime)
		s.parameter("runtime", "runtime", take(&c.Runtime))
	}
}

func (s *service) kernel() {
	c := &s.config
	switch mode := take(&c.Ipc); mode {
	case "host":
		s.task.ShareIPC = true
	case "", "private", "shareable":
	default:
		s.refuse(s.key("ipc"), "ipc can be host or private, not %q; %s", mode, useSidecar)
	}
	if !s.task.ShareIPC {
		s.task.ShmSize = uint32(megabytes(take(&c.ShmSize)))
	}
	limits := take(&c.Ulimits)
	for _, name := range sortedKeys(limits) {
		l := limits[name]
		s.task.Ulimits = append(s.task.Ulimits, fmt.Sprintf("%s=%d:%d", name, cmp.Or(l.Single, l.Soft), cmp.Or(l.Single, l.Hard)))
	}
}

const useSidecar = "to share namespaces between containers, run `mezzo job convert`, and make one a sidecar of the other"

// parameter passes the values of a Compose key to the named `docker run` option. It refuses values that agents don't support.
func (s *service) parameter(from, name string, values ...string) {
	for _, value := range values {
		if value == "" {
			continue
		}
		if _, err := docker.Check(name, value); err != nil {
			s.refuse(s.key(from, value), "%s: %v", from, err)
			continue
		}
		s.task.DockerParameters = append(s.task.DockerParameters, name+"="+value)
	}
}

func orNil[M ~map[string]string](m M) map[string]string {
	if len(m) == 0 {
		return nil
	}
	return m
}
