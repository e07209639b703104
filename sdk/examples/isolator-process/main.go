//go:build linux

// Command isolator-process is an isolator that starts containers itself, each as a process in a session of its own that
// outlives the plugin. It also contributes resources to the agent. It's an example of a launcher, and confines little: it
// refuses plans that need more than cgroups, limits and groups.
package main

import (
	"context"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/keeper"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/serve"
)

// Config is the config block that the operator writes.
type Config struct {
	Resources string `config:"resources" doc:"What the machine has besides, such as widgets:4."`
	Broken    string `config:"broken" doc:"While there is a file with this path, the resources count as broken."`
	Label     string `config:"label" doc:"Only tasks with this label are started by this isolator. Without it, all are."`
}

type launcher struct {
	*keeper.Keeper
	resources resource.Resources
	broken    string
	label     string
}

// New reads the resources.
func New(_ context.Context, h sdk.Host, c Config) (*launcher, error) {
	r, err := resource.Parse(c.Resources, "*")
	if err != nil {
		return nil, sdk.ConfigError(err, "resources")
	}
	return &launcher{Keeper: keeper.New(h.DataDir), resources: r, broken: c.Broken, label: c.Label}, nil
}

func main() {
	keeper.Main(&keeper.Command{})
	serve.Isolator("process", "0.1.0", New, serve.Doc("Starts containers as processes in sessions of their own."))
}

// Resources reports what is configured, and whether it's broken.
func (l *launcher) Resources(ctx context.Context, _ isolator.ResourcesRequest, emit func(isolator.Contribution) error) error {
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for reported, before := false, false; ; {
		broken := false
		if l.broken != "" {
			_, err := os.Stat(l.broken)
			broken = err == nil
		}
		if !reported || broken != before {
			now := isolator.Contribution{Resources: l.resources}
			if broken {
				now.Unhealthy, now.Message = l.resources, l.broken+" says so"
			}
			if err := emit(now); err != nil {
				return err
			}
			reported, before = true, broken
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// Prepare claims the container if it has the label.
func (l *launcher) Prepare(_ context.Context, s isolator.Spec) (isolator.Plan, error) {
	if _, labelled := s.Labels[l.label]; l.label != "" && !labelled {
		return isolator.Plan{}, nil
	}
	return isolator.Plan{Claim: true}, l.Claim(s.Container)
}

// Launch has the keeper hold the command. What a launcher of virtual machines would run here is its hypervisor.
func (l *launcher) Launch(ctx context.Context, r isolator.LaunchRequest) (int, error) {
	s, p := r.Spec, r.Plan
	if len(p.Mounts)+len(p.RootFS)+len(p.Devices)+len(p.Namespaces)+len(p.Hooks) > 0 || p.Capabilities != nil || p.Hostname != "" {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "the plan asks for more than cgroups, limits and groups, and this isolator has nothing else")
	}
	if c := r.Confinement; c.Capabilities != nil || c.NoNewPrivileges || c.Seccomp != "" {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "the agent restricts the command's rights, and this isolator can't")
	}
	return l.Hold(ctx, s.Container, &keeper.Command{
		Path: s.Path, Args: s.Args, Env: s.Env, Dir: s.Sandbox, User: s.User, Groups: p.AdditionalGIDs, Rlimits: p.Rlimits, Cgroups: p.CgroupPaths,
		Hidden: r.Confinement.Hidden,
	})
}
