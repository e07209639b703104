package inventory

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
	known      bool
	attributes map[string]string
	contribution
	// same means that it contributes the same resources as to the previous agent, whether they work or not.
	same bool
}

var _ containerizer.Accountant = (*pluginisolator.Isolator)(nil)

// savedFacts are the saved facts about an isolator. The agent uses them if the plugin is down at the start.
type savedFacts struct {
	contribution
	Launches   bool              `json:"launches,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
}

// OpenIsolators asks each isolator for its facts, in the order of the configuration. If an isolator is down, its saved
// facts are used.
func (v *Inventory) OpenIsolators(ctx context.Context, plugins []*plugin.Plugin) error {
	saved := map[string]savedFacts{}
	if text := v.Store.Isolators(); text != nil {
		if err := json.Unmarshal(text, &saved); err != nil {
			return fmt.Errorf("decode saved facts of the isolators: %w", err)
		}
	}
	for _, p := range plugins {
		i := &agentIsolator{name: p.Spec().Name, plugin: p, Isolator: pluginisolator.New(p, v.Log)}
		before, told := saved[i.name]
		if err := v.ask(ctx, i, before, told); err != nil {
			return err
		}
		v.isolators = append(v.isolators, i)
	}
	for _, i := range v.isolators {
		if err := i.Hold(ctx, func(f pluginisolator.Facts) error { return v.judge(i, f) }); err != nil && i.known && !v.Recovering {
			return fmt.Errorf("isolator %q: %w", i.name, err)
		}
	}
	return nil
}

// ask gets an isolator's facts. before are the saved facts; told is whether there are any.
func (v *Inventory) ask(ctx context.Context, i *agentIsolator, before savedFacts, told bool) error {
	recovering := v.Recovering
	facts, err := i.Facts(ctx)
	switch {
	case err == nil:
		i.launches, i.known, i.attributes = facts.Launches, true, facts.Attributes
		i.contribution = contribution{Contributes: facts.Resources, Unhealthy: facts.Unhealthy}
		if told && before.Contributes.Contains(facts.Resources) && facts.Resources.Contains(before.works()) {
			i.contribution, i.same = before.after(facts.Contribution), true
		}
	case errors.Is(err, plugin.ErrDown) || told && recovering:
		v.Log.Warn("isolator is down; using its last known resources", "plugin", i.name, "error", err)
		i.launches, i.known, i.contribution, i.same, i.attributes = before.Launches, told, before.contribution, told, before.Attributes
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
func (v *Inventory) judge(i *agentIsolator, now pluginisolator.Facts) error {
	if !i.Contributes.Contains(now.Resources) {
		return i.check(now.Resources)
	}
	if i.launches && !now.Launches {
		return errors.New("it can no longer start containers, but may have started some that are still running: restart the agent when they have ended")
	}
	return nil
}

// SaveIsolators saves the isolators' facts.
func (v *Inventory) SaveIsolators() error {
	text, err := json.Marshal(v.isolatorFacts())
	if err != nil {
		return err
	}
	return v.Store.SaveIsolators(text)
}

func (v *Inventory) isolatorFacts() map[string]savedFacts {
	all := map[string]savedFacts{}
	for _, i := range v.isolators {
		if i.known {
			all[i.name] = savedFacts{contribution: i.contribution, Launches: i.launches, Attributes: i.attributes}
		}
	}
	return all
}

// Isolators returns the isolators for the containerizer.
func (v *Inventory) Isolators() []containerizer.IsolatorInstance {
	var out []containerizer.IsolatorInstance
	for _, i := range v.isolators {
		one := containerizer.IsolatorInstance{Name: i.name, Isolator: i.Isolator, Launcher: i.Isolator}
		if d := i.plugin.Description(); d != nil {
			one.Plugin, one.Version = d.Name, d.Version
		}
		out = append(out, one)
	}
	return out
}
