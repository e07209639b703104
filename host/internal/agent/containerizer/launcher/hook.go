package launcher

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// addHooks adds the isolators' hooks to the plan. If there are any, it creates the bundle that they find through the container's
// state.
func (l *Launcher) addHooks(p *initproto.Plan, c *container, plan *merged) error {
	if len(plan.Hooks) == 0 {
		return nil
	}
	root := "/"
	if p.Root != nil {
		root = p.Root.At
	}
	bundle, err := l.makeBundle(c.id, specs.Spec{Version: specs.Version, Root: &specs.Root{Path: root}, Hostname: plan.Hostname})
	if err != nil {
		return fmt.Errorf("create the bundle for hooks: %w", err)
	}
	create, err := hooks(plan, isolator.CreateContainer, specs.State{Version: specs.Version, ID: c.id, Status: specs.StateCreating, Bundle: bundle})
	if err != nil {
		return err
	}
	start, err := hooks(plan, isolator.StartContainer, specs.State{Version: specs.Version, ID: c.id, Status: specs.StateCreated, Bundle: bundle})
	if err != nil {
		return err
	}
	if p.Root != nil {
		p.Prestart, p.Root.Start = create, start
	} else {
		p.Prestart = append(create, start...)
	}
	return nil
}

// hooks returns the hooks of one type, which get the given state.
func hooks(plan *merged, when isolator.HookType, state specs.State) ([]initproto.Hook, error) {
	encoded, err := json.Marshal(state)
	if err != nil {
		return nil, err
	}
	var out []initproto.Hook
	for _, h := range plan.Hooks {
		if h.Type == when {
			out = append(out, initproto.Hook{Path: h.Path, Args: h.Args, Env: h.Env, State: string(encoded)})
		}
	}
	return out, nil
}

// makeBundle creates a container's OCI bundle: a folder with the file config.json, in which hooks look for the root
// filesystem.
func (l *Launcher) makeBundle(id string, spec specs.Spec) (string, error) {
	bundle := filepath.Join(l.bundleFolder(), id)
	if err := os.MkdirAll(bundle, 0o700); err != nil {
		return "", err
	}
	config, err := json.Marshal(spec)
	if err != nil {
		return "", err
	}
	return bundle, os.WriteFile(filepath.Join(bundle, "config.json"), config, 0o600)
}

// bundleFolder returns the folder of all bundles, which only the agent's user can enter.
func (l *Launcher) bundleFolder() string { return l.folder + ".bundle" }

func (l *Launcher) removeBundle(id string) error {
	if err := os.RemoveAll(filepath.Join(l.bundleFolder(), id)); err != nil {
		return fmt.Errorf("remove the bundle: %w", err)
	}
	return nil
}
