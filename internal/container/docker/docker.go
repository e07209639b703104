// Package docker translates the parameters of containers of type DOCKER, which Mesos passes to `docker run`. Most have an
// ordinary field, and masters use that one instead, before anybody looks at the task. So whatever decides about the field also
// decides about the parameter. The package imports only the wire types and the names of capabilities and signals.
package docker

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// DefaultDriver mounts named volumes that have no driver.
const DefaultDriver = "local"

// Options are the parameters that have no ordinary field. They give nobody any rights.
type Options struct {
	Entrypoint *string
	WorkingDir string
	// ReadOnly is about the root filesystem.
	ReadOnly bool
	// NoNewPrivileges keeps setuid programs and file capabilities from giving rights.
	NoNewPrivileges bool
	// StopSignal replaces the image's, unless it's 0.
	StopSignal syscall.Signal
	// Devices are paths of devices, which the agent has to allow.
	Devices []string
	// Memory are empty folders in memory.
	Memory []Memory
	// Groups are more groups for the user, by name or number. The agent leaves them out if they'd be rights on the machine.
	Groups []string
	// Hosts are more lines for /etc/hosts.
	Hosts []Host
	// Runtime is the OCI runtime that has to start the container, or empty for any. Translate has also put it into RuntimeLabel.
	Runtime string
	// Ignored are the names of the parameters that have no effect.
	Ignored []string
}

// Memory is an empty folder in memory, with options of mount(8).
type Memory struct {
	Path    string
	Options []string
}

// parameter adds the value of a parameter to the task. After an error, the task is unchanged.
type parameter func(t *translation, value string) error

// translation is a task whose parameters are being translated.
type translation struct {
	*mesos.TaskInfo
	driver    string // of its named volumes
	add, drop []string
	labels    map[string]bool // the keys that it has
}

// translated are the parameters that have an ordinary field, by their long names.
var translated = map[string]parameter{
	"cap-add":      func(t *translation, v string) error { return addCapability(&t.add, v) },
	"cap-drop":     func(t *translation, v string) error { return addCapability(&t.drop, v) },
	"cgroupns":     cgroupNamespace,
	"env":          (*translation).env,
	"hostname":     func(t *translation, v string) error { return set(&t.Container.Hostname, v) },
	"init":         ignore, // every container has one
	"ipc":          (*translation).ipc,
	"label":        (*translation).label,
	"memory-swap":  (*translation).memorySwap,
	"network":      (*translation).network,
	"pid":          (*translation).pid,
	"pids-limit":   (*translation).pidsLimit,
	"privileged":   (*translation).privileged,
	"rm":           ignore, // containers are always removed
	"security-opt": (*translation).securityOption,
	"shm-size":     (*translation).shmSize,
	"stop-timeout": (*translation).stopTimeout,
	"ulimit":       (*translation).ulimit,
	"user":         (*translation).user,
	"volume":       (*translation).volume,
}

// shorthands are the short names of parameters.
var shorthands = map[string]string{
	"c": "cpu-shares", "e": "env", "h": "hostname", "l": "label", "m": "memory", "p": "publish", "u": "user", "v": "volume", "w": "workdir",
	"a": "attach", "d": "detach", "i": "interactive", "net": "network", "net-alias": "network-alias", "q": "quiet",
}

// instead says what replaces parameters that aren't supported.
var instead = map[string]string{
	"cpu-period": "the task's resources and limits", "cpu-quota": "the task's resources and limits",
	"cpus": "the task's resources and limits", "gpus": gpuResource,
	"memory": "the task's resources and limits", "memory-reservation": "the task's resources and limits",
	"storage-opt":   "the task's resource disk, which isolator-disk enforces",
	"network-alias": "the name of a job, which other jobs resolve, or add-host in the tasks that need the name",
	"publish":       "docker.port_mappings", "sysctl": "the CNI plugin tuning in the network's configuration on the agent",
	"dns": "the network's configuration on the agent", "dns-search": "the network's configuration on the agent",
	"pull": "docker.force_pull_image",
}

const gpuResource = "the task's resource gpus, such as gpus = 1 in a job; the agent chooses the devices"

// Reasons to ignore a parameter.
const (
	inSandbox = "the output is in the sandbox"
	noDaemon  = "there is no Docker daemon"
	ownChecks = "the task's own health check replaces Docker's"
)

// ignored are the parameters that only concern Docker's daemon or its client, or that a task's own fields replace, with the reason.
var ignored = map[string]string{
	"log-driver": inSandbox, "log-opt": inSandbox, "attach": inSandbox, "detach": inSandbox,
	"annotation": noDaemon, "cgroup-parent": noDaemon, "cidfile": noDaemon, "detach-keys": noDaemon, "disable-content-trust": noDaemon,
	"expose": noDaemon, "interactive": noDaemon, "name": noDaemon, "quiet": noDaemon, "sig-proxy": noDaemon,
	"health-cmd": ownChecks, "health-interval": ownChecks, "health-retries": ownChecks, "health-start-interval": ownChecks,
	"health-start-period": ownChecks, "health-timeout": ownChecks, "no-healthcheck": ownChecks,
	"restart": "the framework restarts tasks", "cpu-shares": "the task's resource cpus sets its share",
}

// Check says what becomes of a parameter: an error if agents refuse it, a warning if they ignore it, and neither if it works.
// It doesn't find conflicts with other parameters or fields.
func Check(key, value string) (warning string, _ error) {
	task := blankTask()
	d := task.Container.Docker
	d.Parameters = []*mesos.Parameter{{Key: &key, Value: &value}}
	Translate(task)
	o, err := OptionsOf(d)
	if len(o.Ignored) > 0 {
		warning = fmt.Sprintf("the Docker parameter %s is ignored: %s", o.Ignored[0], ignored[o.Ignored[0]])
	}
	return warning, err
}

func blankTask() *mesos.TaskInfo {
	return &mesos.TaskInfo{
		Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{}}, Command: &mesos.CommandInfo{},
	}
}

func long(name string) string {
	if l, ok := shorthands[name]; ok {
		return l
	}
	return name
}

// Translate replaces the parameters of a task's container by ordinary fields. It leaves those that have none or are invalid, for OptionsOf.
// It also calls BindPaths.
func Translate(task *mesos.TaskInfo) {
	BindPaths(task.GetContainer())
	d := task.GetContainer().GetDocker()
	if task.GetContainer().GetType() != mesos.ContainerInfo_DOCKER || d == nil || len(d.GetParameters()) == 0 && d.VolumeDriver == nil {
		return
	}
	if checkSize(d) != nil {
		return // OptionsOf refuses them
	}
	t := newTranslation(task)
	var left []*mesos.Parameter
	for _, p := range d.GetParameters() {
		if p.GetKey() == "volume-driver" {
			continue // newTranslation has it
		}
		if p.GetKey() == "runtime" {
			t.runtime(p.GetValue())
		}
		if f := translated[long(p.GetKey())]; f == nil || f(t, p.GetValue()) != nil {
			left = append(left, p)
		}
	}
	d.Parameters, d.VolumeDriver = left, nil
	t.addCapabilities()
}

func newTranslation(task *mesos.TaskInfo) *translation {
	t := &translation{TaskInfo: task, driver: DefaultDriver, labels: map[string]bool{}}
	for _, l := range task.GetLabels().GetLabels() {
		t.labels[l.GetKey()] = true
	}
	d := task.GetContainer().GetDocker()
	for _, p := range d.GetParameters() {
		if p.GetKey() == "volume-driver" {
			t.driver = p.GetValue()
		}
	}
	if d.VolumeDriver == nil {
		return t
	}
	// With this older field, the host_path of a volume can be its name.
	t.driver = d.GetVolumeDriver()
	for _, v := range task.Container.Volumes {
		if v.HostPath != nil && !strings.HasPrefix(v.GetHostPath(), "/") {
			v.Source, v.HostPath = named(t.driver, v.GetHostPath()), nil
		}
	}
	return t
}

// OptionsOf returns the options of a container whose other parameters have been translated. It returns an error for the first parameter
// that this release doesn't have, or whose value is invalid.
func OptionsOf(d *mesos.ContainerInfo_DockerInfo) (Options, error) {
	var o Options
	if err := checkSize(d); err != nil {
		return o, err
	}
	for _, p := range d.GetParameters() {
		name, value := long(p.GetKey()), p.GetValue()
		if f := options[name]; f != nil {
			if err := f(&o, value); err != nil {
				return o, fmt.Errorf("the Docker parameter %s=%.200s is invalid: %w", name, value, err)
			}
			continue
		}
		switch f := translated[name]; {
		case f != nil:
			err := f(newTranslation(blankTask()), value)
			if err == nil && name == "network" {
				err = errors.New("the task already has another network; use only docker.network, or a job's networks")
			} else if err == nil {
				err = errors.New("the task has the same setting elsewhere")
			}
			return o, fmt.Errorf("the Docker parameter %s=%.200s is invalid: %w", name, value, err)
		case ignored[name] != "":
			if !slices.Contains(o.Ignored, name) {
				o.Ignored = append(o.Ignored, name)
			}
		case instead[name] != "":
			return o, fmt.Errorf("the Docker parameter %s is not supported: use %s", name, instead[name])
		default:
			return o, fmt.Errorf("the Docker parameter %.80q is not supported", name)
		}
	}
	return o, nil
}

// checkSize returns an error if translating would make a task much larger. Every named volume gets the driver's name.
func checkSize(d *mesos.ContainerInfo_DockerInfo) error {
	const mostParameters, longestDriver = 500, 128
	if n := len(d.GetParameters()); n > mostParameters {
		return fmt.Errorf("the task has %d Docker parameters, and at most %d are allowed", n, mostParameters)
	}
	long := func(p *mesos.Parameter) bool {
		return p.GetKey() == "volume-driver" && len(p.GetValue()) > longestDriver
	}
	if len(d.GetVolumeDriver()) > longestDriver || slices.ContainsFunc(d.GetParameters(), long) {
		return fmt.Errorf("the name of a volume driver can have at most %d bytes", longestDriver)
	}
	return nil
}

// set sets a field, unless it has another value.
func set(field **string, value string) error {
	if *field != nil && **field != value {
		return errors.New("the task has another value in its own field")
	}
	*field = &value
	return nil
}

func ignore(_ *translation, value string) error {
	_, err := truth(value)
	return err
}

// truth reads the value of a flag. Without one, the flag is set.
func truth(value string) (bool, error) {
	if value == "" {
		return true, nil
	}
	b, err := strconv.ParseBool(value)
	if err != nil {
		return false, errors.New("want true or false")
	}
	return b, nil
}

func (t *translation) env(value string) error {
	name, value, ok := strings.Cut(value, "=")
	if !ok || name == "" {
		return errors.New("want NAME=VALUE")
	}
	if t.Command == nil {
		return errors.New("the task has no command")
	}
	if t.Command.Environment == nil {
		t.Command.Environment = &mesos.Environment{}
	}
	t.Command.Environment.Variables = append(t.Command.Environment.Variables, &mesos.Environment_Variable{Name: &name, Value: &value})
	return nil
}

func (t *translation) label(value string) error {
	key, value, _ := strings.Cut(value, "=")
	if key == "" {
		return errors.New("want KEY=VALUE")
	}
	if t.labels[key] {
		return errors.New("the task has a label with this key")
	}
	t.addLabel(key, value)
	return nil
}

func (t *translation) addLabel(key, value string) {
	t.labels[key] = true
	if t.Labels == nil {
		t.Labels = &mesos.Labels{}
	}
	t.Labels.Labels = append(t.Labels.Labels, &mesos.Label{Key: &key, Value: &value})
}

func (t *translation) user(value string) error {
	if user, _, _ := strings.Cut(value, ":"); user == "" {
		return errors.New("want USER or USER:GROUP, by name or number")
	}
	if t.Command == nil {
		return errors.New("the task has no command")
	}
	return set(&t.Command.User, value)
}

func (t *translation) stopTimeout(value string) error {
	seconds, err := strconv.ParseUint(value, 10, 31)
	if err != nil {
		return errors.New("want a number of seconds")
	}
	if t.KillPolicy != nil {
		return errors.New("the task has a kill_policy")
	}
	t.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(seconds) * 1e9)}} //nolint:gosec // 31 bits
	return nil
}
