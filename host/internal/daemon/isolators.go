package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	pluginisolator "github.com/mezzo-cluster/mezzo/host/internal/plugin/isolator"
)

// agentIsolator is an isolator plugin of the agent.
type agentIsolator struct {
	name   string
	plugin *plugin.Plugin
	*pluginisolator.Isolator
	launches bool // it can start containers
	// known is false if the plugin has been down since before its facts were first saved.
	known bool
	contribution
	// same means that it contributes the same resources as to the previous agent, whether they work or not.
	same bool
}

var _ containerizer.Accountant = (*pluginisolator.Isolator)(nil)

// savedFacts are the saved facts about an isolator. The agent uses them if the plugin is down at the start.
type savedFacts struct {
	contribution
	Launches bool `json:"launches,omitempty"`
}

// openIsolators asks each isolator for its facts, in the order of the configuration. If an isolator is down, its saved
// facts are used.
func (a *agentDaemon) openIsolators(ctx context.Context) error {
	saved := map[string]savedFacts{}
	if text := a.durable.Isolators(); text != nil {
		if err := json.Unmarshal(text, &saved); err != nil {
			return fmt.Errorf("decode saved facts of the isolators: %w", err)
		}
	}
	for _, p := range a.plugins.Of("isolator") {
		i := &agentIsolator{name: p.Spec().Name, plugin: p, Isolator: pluginisolator.New(p, a.Log)}
		before, told := saved[i.name]
		if err := a.ask(ctx, i, before, told); err != nil {
			return err
		}
		a.isolators = append(a.isolators, i)
	}
	for _, i := range a.isolators {
		if err := i.Hold(ctx, func(f pluginisolator.Facts) error { return a.judge(i, f) }); err != nil && i.known && !a.hadContainers {
			return fmt.Errorf("isolator %q: %w", i.name, err)
		}
	}
	return nil
}

// ask gets an isolator's facts. before are the saved facts; told is whether there are any.
func (a *agentDaemon) ask(ctx context.Context, i *agentIsolator, before savedFacts, told bool) error {
	recovering := a.hadContainers
	facts, err := i.Facts(ctx)
	switch {
	case err == nil:
		i.launches, i.known = facts.Launches, true
		i.contribution = contribution{Contributes: facts.Resources, Unhealthy: facts.Unhealthy}
		if told && before.Contributes.Contains(facts.Resources) && facts.Resources.Contains(before.works()) {
			i.contribution, i.same = before.after(facts.Contribution), true
		}
	case errors.Is(err, plugin.ErrDown) || told && recovering:
		a.Log.Warn("isolator is down; using its last known resources", "plugin", i.name, "error", err)
		i.launches, i.known, i.contribution, i.same = before.Launches, told, before.contribution, told
	default:
		return err
	}
	if before.Launches && !i.launches && recovering {
		return fmt.Errorf("isolator %q started containers that are still running, but can no longer start containers: go back to its previous version until they have ended", i.name)
	}
	return nil
}

// judge returns an error if an isolator's new process must not be used. It may have fewer resources, because hardware
// may have failed.
func (a *agentDaemon) judge(i *agentIsolator, now pluginisolator.Facts) error {
	if !i.Contributes.Contains(now.Resources) {
		return i.check(now.Resources)
	}
	if i.launches && !now.Launches {
		return errors.New("it can no longer start containers, but may have started some that are still running: restart the agent when they have ended")
	}
	return nil
}

// saveIsolators saves the isolators' facts.
func (a *agentDaemon) saveIsolators() error {
	all := map[string]savedFacts{}
	for _, i := range a.isolators {
		if i.known {
			all[i.name] = savedFacts{contribution: i.contribution, Launches: i.launches}
		}
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return a.durable.SaveIsolators(text)
}

// containerIsolators returns the isolators for the containerizer.
func (a *agentDaemon) containerIsolators() []containerizer.IsolatorInstance {
	var out []containerizer.IsolatorInstance
	for _, i := range a.isolators {
		one := containerizer.IsolatorInstance{Name: i.name, Isolator: i.Isolator, Launcher: i.Isolator}
		if d := i.plugin.Description(); d != nil {
			one.Plugin, one.Version = d.Name, d.Version
		}
		out = append(out, one)
	}
	return out
}
