package command

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"math"

	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/homeproto"
	"github.com/mezzo-cluster/mezzo/internal/container/sshmount"
)

var (
	//go:embed workspace.sh
	workspaceCommand string
	//go:embed workspaceenter.sh
	useEntrypoint string
)

// imageKey is the Meta key for a workspace's image, exactly as the user typed it. The scheduler may add a digest to the task's image.
const imageKey = "image"

type workspaceSettings struct {
	image           string
	cpus, mem, gpus float64
}

var defaultSettings = workspaceSettings{cpus: 1, mem: 2048}

// addFlags adds a flag for each setting. The current values are the defaults.
func (s *workspaceSettings) addFlags(f *pflag.FlagSet) {
	f.StringVar(&s.image, "image", s.image, "container `IMAGE`, which must have a shell")
	f.Float64Var(&s.cpus, "cpus", s.cpus, "`NUMBER` of CPUs")
	f.Float64Var(&s.mem, "mem", s.mem, "memory in `MB`")
	f.Float64Var(&s.gpus, "gpus", s.gpus, "`NUMBER` of GPUs, or a part of one GPU, such as 0.25")
}

// with returns a copy of the settings with the given command-line flags applied.
func (s workspaceSettings) with(given *pflag.FlagSet) workspaceSettings {
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.addFlags(own)
	given.Visit(func(f *pflag.Flag) { _ = own.Set(f.Name, f.Value.String()) }) // Set fails only for flags that aren't settings
	return s
}

// settingsOf extracts the settings from a workspace's job. It's the inverse of workspaceSettings.spec.
func settingsOf(spec job.Spec) workspaceSettings {
	t := &spec.Task
	return workspaceSettings{image: cmp.Or(spec.Meta[imageKey], t.Image), cpus: t.CPUs, mem: t.Mem, gpus: t.Request().GPUAmount()}
}

// String returns the settings as flags.
func (s workspaceSettings) String() string {
	return fmt.Sprintf("--image %s --cpus %g --mem %g --gpus %g", s.image, s.cpus, s.mem, s.gpus)
}

// check validates the settings before the scheduler does, so that errors can name the flags.
func (s workspaceSettings) check() error {
	switch {
	case s.image == "":
		return errNoWorkspace
	case s.gpus < 0 || s.gpus > 1 && s.gpus != math.Trunc(s.gpus):
		return fmt.Errorf("--gpus must be a whole number, or a part of one GPU, such as 0.25, not %g", s.gpus)
	case s.cpus <= 0 || s.mem <= 0:
		return errors.New("--cpus and --mem must be above 0")
	}
	return nil
}

func homeOf(person string) string { return "/home/" + job.WorkspaceKey(person) }

// spec returns the job of a person's workspace.
func (s workspaceSettings) spec(person string) job.Spec {
	name, home := job.WorkspaceName(person), homeOf(person)
	whole, fraction := math.Modf(s.gpus)
	return job.Spec{
		Name: name, Type: job.Batch, Update: &job.Update{Drain: "0s"}, Meta: map[string]string{imageKey: s.image},
		Task: job.Task{
			Image: s.image, Command: workspaceCommand, WorkingDir: home,
			Env:  map[string]string{"HOME": home, homeproto.Variable: home, sshmount.Variable: "true"},
			CPUs: s.cpus, Mem: s.mem, GPUs: int(whole), GPUFraction: fraction,
			// If one program runs out of memory, the person's shells and other programs must keep running.
			Labels:  map[string]string{"survive_oom": "true"},
			Volumes: []job.Volume{{Path: home, Name: name, TeamPrefix: true}},
			// On the agent's network, only declared ports can be forwarded, so declare JupyterLab's port. Don't put its
			// number in $PORT, or the user's own servers would listen on it.
			Ports: []job.Port{{Name: jupyterPort}}, NoPortCheck: true,
			NoAddressEnv: true, EnvAliases: map[string]string{"MEZZO_JUPYTER_PORT": "PORT0"},
		},
	}
}
