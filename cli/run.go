package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const runHelp = `Runs a command as a task, prints its output, and exits with its exit code. Ctrl-C kills the task. The task
keeps running while the master or the agent restarts.

If COMMAND is the only argument, a shell runs it. Otherwise it's a program that gets the other arguments. With --image,
COMMAND replaces the image's entrypoint. Leave it out to run the image's own command, or add --args to pass the arguments
to the entrypoint, as 'docker run' does.

With --image, the task runs as the image's user. Otherwise it runs under your username. If policies deny that user or
the role *, your team's user and role are used.

--port PORT reserves that port of the agent, or any free one if it's 0. With --network, PORT is the container's, and
AGENTPORT or a free port of the agent is forwarded to it. The agent's ports are in $PORT, $PORTS, $PORT0, $PORT1 and so on.

With -it, the task has a terminal. Ctrl-P Ctrl-Q leaves it running for up to a week, and 'mezzo attach' returns to it.
Without -i or -t, control sequences other than colors are shown as text on your terminal.

Each task has its own folder on the agent, called the sandbox. Files from --uri are downloaded
there, and relative volume paths start there.

If all suitable agents are busy, mezzo run waits. If no agent is large enough or has the right
attributes, it fails unless you pass --wait.

If you may not start a framework, as most members of a team, the task is a batch job of your team that runs once. So
it is with --upload, --team, or a part of a GPU. A job can't have --role.

Exit codes: the command's own; 128 plus the signal number if a signal ended it; 1 if the program is missing or
isn't executable; 130 after Ctrl-C; 141 if the output is closed; 125 if the task didn't run, or ended for another reason,
such as running out of memory.`

const runExample = `  mezzo run -- 'echo hello from $(hostname)'
  mezzo run --cpus 2 --mem 512 --env N=3 -- 'for i in $(seq $N); do date; sleep 1; done'
  mezzo run --uri https://example.org/job.tar.gz -- ./job --fast
  mezzo run --upload . --image python:3.15 --mem 512 -- python train.py
  mezzo run --image debian:stable -- cat /etc/os-release
  mezzo run --image redis --args -- --appendonly yes           # arguments for the entrypoint
  mezzo run --image nginx --network cluster --port 80          # prints where to reach it
  mezzo run --port 0 -- 'python3 -m http.server $PORT'         # any free port of the agent
  mezzo run -it --image alpine -- sh                           # a shell in a terminal
  mezzo run --volume /srv/data:data:ro -- ls data              # a folder of the agent's machine
  mezzo run --volume data:data -- 'date >>data/runs'           # a volume that stays on the agent
  mezzo run --volume rclone/reports:out -- 'date >out/today'   # a volume of the driver rclone
  mezzo run --image-volume models=ghcr.io/team/models:2 -- ls models
  mezzo run --network cluster -- 'ip addr; cat /etc/resolv.conf'
  mezzo run --os windows --mem 128 -- 'echo %COMPUTERNAME%'    # cmd.exe runs it
  mezzo run --gpus 1 --mem 4096 -- nvidia-smi -L
  mezzo run --image debian:stable --network cluster --volume data:/data --gpus 1 -- ls /data
  mezzo run --secret PASSWORD=/root/password -- ./backup       # the API never shows the secret
  mezzo run --health-http 8080/ready -- ./server               # kill it when it stops answering
  mezzo run --constraint rack=r7 --label team=web --timeout 1h -- ./report
  mezzo run -q -- ./job >job.log 2>&1 &       # in the background`

// exitNotRun is the exit code of 'mezzo run' if its task has none.
const exitNotRun = 125

// runFlags are the flags of 'mezzo run'.
type runFlags struct {
	cpus, mem, disk, gpus          float64
	revocable                      bool
	name, user, role, os           string
	env, uris, labels, constraints []string
	volumes, imageVolumes          []string
	networks, ports                []string
	secrets, storedSecrets         []string
	identities, uploads            []string
	image, seccomp                 string
	pull, args                     bool
	ignoreImageUser                bool // run as the framework's user, even with an image
	timeout, grace                 time.Duration
	health                         healthFlags
	console                        console
	wait, quiet                    bool
	jobs                           jobLookup
	ended                          func() // see jobtask.OneOff
}

func newRun(o *Options) *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use: "run [flags] -- COMMAND [ARGUMENT...]", Short: "Run a command as a task", GroupID: "work", Long: runHelp,
		Args: Args(func(cmd *cobra.Command, a []string) error {
			if f.image != "" {
				return nil
			}
			return cobra.MinimumNArgs(1)(cmd, a)
		}), Example: runExample,
		RunE: o.Connected(func(cmd *cobra.Command, c *client.Client, a []string) error {
			job, err := f.job(a, o.nameFrom(cmd.Context(), c.Identity))
			if err != nil {
				return UsageError{err}
			}
			r := &taskRun{client: c, out: cmd.OutOrStdout(), err: cmd.ErrOrStderr(), quiet: f.quiet, wait: f.wait, done: make(chan struct{})}
			if f.console.interactive || f.console.tty {
				if err := f.console.open(); err != nil {
					return err
				}
				r.console = &f.console
			}
			return r.run(cmd.Context(), &f, job)
		}),
	}
	f.add(cmd.Flags())
	f.addTeamFlags(cmd, o)
	cmd.Flags().StringArrayVar(&f.uploads, "upload", nil, "send a local `FOLDER` or file into the sandbox, and start there (repeatable)")
	return cmd
}

func (f *runFlags) add(fl *pflag.FlagSet) {
	fl.Float64Var(&f.cpus, "cpus", 0.1, "CPUs, such as 0.5 or 2")
	fl.Float64Var(&f.mem, "mem", 32, "memory in MB")
	fl.Float64Var(&f.disk, "disk", 0, "disk in MB")
	fl.Float64Var(&f.gpus, "gpus", 0, "number of GPUs to dedicate to the task, or a part of one, such as 0.25")
	fl.BoolVar(&f.revocable, "revocable", false, "borrow CPUs and memory that other tasks leave unused; the task can be preempted at any time")
	fl.StringVar(&f.name, "name", "", "`NAME` of the task (default: the command's first word)")
	f.addIdentityFlags(fl)
	fl.StringArrayVarP(&f.env, "env", "e", nil, "set an environment variable, `NAME=VALUE` (repeatable)")
	fl.StringArrayVar(&f.secrets, "secret", nil, "set a secret environment variable from a file, `NAME=FILE` (repeatable)")
	fl.StringArrayVar(&f.storedSecrets, "stored-secret", nil, "set a secret environment variable from the agent's secret plugin, `NAME=SECRET[#KEY]` (repeatable)")
	fl.StringArrayVar(&f.identities, "identity", nil, "put an identity token into identity/AUDIENCE.jwt in the sandbox, and the file's path into a variable, `[NAME=]AUDIENCE` (repeatable)")
	fl.StringArrayVarP(&f.labels, "label", "l", nil, "add a label, `KEY=VALUE` (repeatable)")
	fl.StringArrayVar(&f.uris, "uri", nil, "download a `URI` into the sandbox first, and unpack it if it is an archive (repeatable)")
	fl.StringVar(&f.image, "image", "", "run in this container `IMAGE`, such as debian:stable or ghcr.io/team/app:2")
	fl.BoolVar(&f.args, "args", false, "pass the arguments to the image's entrypoint instead of replacing it")
	fl.BoolVar(&f.pull, "pull", false, "ask the registry for a newer image, even if the agent has one")
	fl.StringArrayVar(&f.volumes, "volume", nil, "mount a volume as `[DRIVER/]NAME:PATH[:OPTIONS]`, with the options ro, rw and size=SIZE; or a path on the agent's machine as /FROM:PATH[:ro] or C:\\FROM:PATH (repeatable)")
	fl.StringArrayVar(&f.imageVolumes, "image-volume", nil, "mount the files of an image, read-only, `PATH=IMAGE` (repeatable)")
	fl.StringArrayVar(&f.networks, "network", nil, "join the network `NAME` instead of using the agent's (repeatable)")
	fl.StringArrayVarP(&f.ports, "port", "p", nil, "give the task a port, `[AGENTPORT:]PORT[/udp]` (repeatable)")
	fl.StringVar(&f.seccomp, "seccomp", "", "use the agent's seccomp `PROFILE`; unconfined lets programs such as Chromium and Bazel make their own sandboxes")
	fl.StringVar(&f.os, "os", "", "run only on agents with this operating `SYSTEM`: linux, windows or darwin (default: any but windows)")
	fl.StringArrayVar(&f.constraints, "constraint", nil, "run only on agents with the attribute `NAME=VALUE`; hostname=VALUE selects by host name (repeatable)")
	fl.DurationVar(&f.timeout, "timeout", 0, "kill the task if it runs longer than this (default: no limit)")
	fl.DurationVar(&f.grace, "grace", 0, "time between SIGTERM and SIGKILL when the task is killed (default: the agent's)")
	f.health.add(fl)
	f.console.addFlags(fl)
	fl.BoolVar(&f.wait, "wait", false, "wait even if no agent in the cluster can run the task")
	fl.BoolVarP(&f.quiet, "quiet", "q", false, "print only the command's output, and errors")
}

// job returns the task together with the framework that runs it.
func (f *runFlags) job(command []string, principal string) (client.Job, error) {
	task, err := f.task(command)
	if err != nil {
		return client.Job{}, err
	}
	job := client.Job{Framework: f.framework(principal), Task: task}
	if job.Ports, err = f.parsePorts(); err != nil {
		return client.Job{}, err
	}
	if f.os != "" {
		job.Constraints = []client.Constraint{{Name: "os", Value: strings.ToLower(f.os)}}
	}
	for _, text := range f.constraints {
		name, value, err := keyValue("constraint", text)
		if err != nil {
			return client.Job{}, err
		}
		job.Constraints = append(job.Constraints, client.Constraint{Name: name, Value: value})
	}
	return job, nil
}

func (f *runFlags) framework(principal string) *mesos.FrameworkInfo {
	info := &mesos.FrameworkInfo{
		Name: proto.String("mezzo run"), User: proto.String(f.effectiveUser()), Checkpoint: proto.Bool(true),
		Roles: []string{cmp.Or(f.role, resource.DefaultRole)}, Capabilities: []*mesos.FrameworkInfo_Capability{
			{Type: mesos.FrameworkInfo_Capability_MULTI_ROLE.Enum()},
			{Type: mesos.FrameworkInfo_Capability_PARTITION_AWARE.Enum()},
		},
	}
	if f.gpus > 0 {
		info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: mesos.FrameworkInfo_Capability_GPU_RESOURCES.Enum()})
	}
	if f.revocable {
		info.Capabilities = append(info.Capabilities, &mesos.FrameworkInfo_Capability{Type: mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES.Enum()})
	}
	if principal != "" {
		info.Principal = &principal
	}
	return info
}

func (f *runFlags) effectiveUser() string {
	if f.user != "" {
		return f.user
	}
	if u, err := nss.Current(); err == nil {
		return u.Username[strings.LastIndexByte(u.Username, '\\')+1:] // Windows puts the domain first
	}
	return "root"
}

func (f *runFlags) task(command []string) (*mesos.TaskInfo, error) {
	var passed []string
	if f.args {
		command, passed = nil, command
	}
	name := f.name
	if name == "" {
		name = firstWord(append(command, f.image)[0])
	}
	t := &mesos.TaskInfo{
		Name: &name, TaskId: &mesos.TaskID{Value: proto.String("run-" + uuid.New().String()[:13])},
		Command: &mesos.CommandInfo{Shell: proto.Bool(len(command) == 1), Arguments: passed},
	}
	if len(command) > 0 {
		t.Command.Value = &command[0]
	}
	if len(command) > 1 {
		t.Command.Arguments = command
	}
	for _, u := range f.uris {
		t.Command.Uris = append(t.Command.Uris, &mesos.CommandInfo_URI{Value: &u})
	}
	for _, add := range []func(*mesos.TaskInfo) error{f.addResources, f.addRevocable, f.addImage, f.addConsole, f.addPairs, f.addUser, f.addSecrets, f.addStoredSecrets, f.addTokens, f.addVolumes, f.addImageVolumes, f.addNetworks, f.addSeccomp, f.addTimes, f.health.addCheck} {
		if err := add(t); err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (f *runFlags) addSeccomp(t *mesos.TaskInfo) error {
	if f.seccomp == "unconfined" {
		container(t).LinuxInfo = &mesos.LinuxInfo{Seccomp: &mesos.SeccompInfo{Unconfined: new(true)}}
	} else if f.seccomp != "" {
		container(t).LinuxInfo = &mesos.LinuxInfo{Seccomp: &mesos.SeccompInfo{ProfileName: &f.seccomp}}
	}
	return nil
}

func (f *runFlags) addRevocable(t *mesos.TaskInfo) error {
	for _, r := range t.GetResources() {
		if f.revocable && (r.GetName() == "cpus" || r.GetName() == "mem") {
			r.Revocable = &mesos.Resource_RevocableInfo{}
		}
	}
	return nil
}

func (f *runFlags) addResources(t *mesos.TaskInfo) error {
	for _, r := range []struct {
		name   string
		amount float64
	}{{"cpus", f.cpus}, {"mem", f.mem}, {"disk", f.disk}, {"gpus", f.gpus}} {
		if r.amount < 0 {
			return fmt.Errorf("--%s cannot be negative", r.name)
		}
		if _, err := resource.ParseScalar(r.amount); err != nil {
			return fmt.Errorf("--%s: %w", r.name, err)
		}
		if r.amount > 0 {
			t.Resources = append(t.Resources, &mesos.Resource{
				Name: &r.name, Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: &r.amount},
			})
		}
	}
	return nil
}

// addPairs adds the environment variables and the labels.
func (f *runFlags) addPairs(t *mesos.TaskInfo) error {
	for _, text := range f.env {
		name, value, err := keyValue("env", text)
		if err != nil {
			return err
		}
		if t.Command.Environment == nil {
			t.Command.Environment = &mesos.Environment{}
		}
		t.Command.Environment.Variables = append(t.Command.Environment.Variables, &mesos.Environment_Variable{Name: &name, Value: &value})
	}
	for _, text := range f.labels {
		key, value, err := keyValue("label", text)
		if err != nil {
			return err
		}
		if t.Labels == nil {
			t.Labels = &mesos.Labels{}
		}
		t.Labels.Labels = append(t.Labels.Labels, &mesos.Label{Key: &key, Value: &value})
	}
	return nil
}

// addSecrets adds the environment variables of --secret. Their values don't include the end of a file's last line.
func (f *runFlags) addSecrets(t *mesos.TaskInfo) error {
	for _, text := range f.secrets {
		name, file, err := keyValue("secret", text)
		if err != nil {
			return err
		}
		value, err := textfile.Read(file)
		if err != nil {
			return fmt.Errorf("--secret: %w", err)
		}
		value = bytes.TrimSuffix(bytes.TrimSuffix(value, []byte("\n")), []byte("\r"))
		if t.Command.Environment == nil {
			t.Command.Environment = &mesos.Environment{}
		}
		t.Command.Environment.Variables = append(t.Command.Environment.Variables, &mesos.Environment_Variable{
			Name: &name, Type: mesos.Environment_Variable_SECRET.Enum(),
			Secret: &mesos.Secret{Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: value}},
		})
	}
	return nil
}

// addStoredSecrets adds the environment variables of --stored-secret.
func (f *runFlags) addStoredSecrets(t *mesos.TaskInfo) error {
	for _, text := range f.storedSecrets {
		variable, where, err := keyValue("stored-secret", text)
		if err != nil {
			return err
		}
		name, key, _ := strings.Cut(where, "#")
		t.Command.Environment = &mesos.Environment{Variables: append(t.GetCommand().GetEnvironment().GetVariables(), &mesos.Environment_Variable{
			Name: &variable, Type: mesos.Environment_Variable_SECRET.Enum(),
			Secret: &mesos.Secret{Type: mesos.Secret_REFERENCE.Enum(), Reference: &mesos.Secret_Reference{Name: &name, Key: &key}},
		})}
	}
	return nil
}

// addImage adds the image of --image to the task.
func (f *runFlags) addImage(t *mesos.TaskInfo) error {
	if f.image == "" {
		if f.args {
			return errors.New("--args needs --image")
		}
		if f.pull && len(f.imageVolumes) == 0 {
			return errors.New("--pull needs --image or --image-volume")
		}
		return nil
	}
	if f.args {
		return f.addDockerImage(t)
	}
	t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: &mesos.ContainerInfo_MesosInfo{Image: &mesos.Image{
		Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: &f.image}, Cached: proto.Bool(!f.pull),
	}}}
	return nil
}

// addDockerImage makes the container one of type DOCKER. Only there do arguments replace all of the image's CMD.
func (f *runFlags) addDockerImage(t *mesos.TaskInfo) error {
	d := &mesos.ContainerInfo_DockerInfo{Image: &f.image, ForcePullImage: &f.pull}
	if len(f.networks) > 1 {
		return errors.New("--args works with one --network at most")
	}
	if len(f.networks) == 1 {
		d.Network = mesos.ContainerInfo_DockerInfo_USER.Enum()
	}
	t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: d}
	return nil
}

// addImageVolumes adds the images of --image-volume to the task.
func (f *runFlags) addImageVolumes(t *mesos.TaskInfo) error {
	for _, text := range f.imageVolumes {
		path, name, _ := strings.Cut(text, "=")
		if path == "" || name == "" {
			return fmt.Errorf("--image-volume %q is not PATH=IMAGE", text)
		}
		c := container(t)
		c.Volumes = append(c.Volumes, &mesos.Volume{Mode: mesos.Volume_RO.Enum(), ContainerPath: &path, Image: &mesos.Image{
			Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: &name}, Cached: proto.Bool(!f.pull),
		}})
	}
	return nil
}

// addNetworks adds the networks of --network to the task.
func (f *runFlags) addNetworks(t *mesos.TaskInfo) error {
	for _, name := range f.networks {
		if name == "" {
			return errors.New("--network needs a name")
		}
		c := container(t)
		c.NetworkInfos = append(c.NetworkInfos, &mesos.NetworkInfo{Name: &name})
	}
	return nil
}

// container returns the task's ContainerInfo, which it makes if it's missing.
func container(t *mesos.TaskInfo) *mesos.ContainerInfo {
	if t.Container == nil {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum()}
	}
	return t.Container
}

// keyValue splits the NAME=VALUE of a flag.
func keyValue(flag, text string) (key, value string, err error) {
	key, value, ok := strings.Cut(text, "=")
	if !ok || key == "" {
		return "", "", fmt.Errorf("--%s must be NAME=VALUE, not %q", flag, text)
	}
	return key, value, nil
}

// addTimes adds the limit on the task's run time, and its grace period.
func (f *runFlags) addTimes(t *mesos.TaskInfo) error {
	if f.timeout < 0 || f.grace < 0 {
		return errors.New("--timeout and --grace cannot be negative")
	}
	if f.timeout > 0 {
		t.MaxCompletionTime = &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(f.timeout))}
	}
	if f.grace > 0 {
		t.KillPolicy = &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: proto.Int64(int64(f.grace))}}
	}
	return nil
}

func firstWord(s string) string {
	if words := strings.Fields(s); len(words) > 0 {
		return words[0]
	}
	return "task"
}
