package inventory

import (
	"context"
	"fmt"
	"runtime"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	pluginhook "github.com/mezzo-cluster/mezzo/host/internal/plugin/hook"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// contribution is what an isolator adds to the agent's resources.
type contribution struct {
	// Contributes are unreserved. They stay the same until the agent is restarted.
	Contributes resource.Resources `json:"contributes"`
	// Unhealthy is the part that doesn't work or is missing. The agent doesn't offer it.
	Unhealthy resource.Resources `json:"unhealthy,omitzero"`
}

// works returns the part that the agent can offer.
func (c contribution) works() resource.Resources { return c.Contributes.Minus(c.Unhealthy) }

// after returns c after the isolator has reported its present resources.
func (c contribution) after(now isolator.Contribution) contribution {
	return contribution{Contributes: c.Contributes, Unhealthy: c.Contributes.Minus(now.Resources.Minus(now.Unhealthy))}
}

// check returns an error if the isolator has resources that it didn't have when the agent started, or lacks some.
func (c contribution) check(now resource.Resources) error {
	if now.Equal(c.Contributes) {
		return nil
	}
	return fmt.Errorf("it now contributes %s instead of %s: restart the agent to change its resources, if reconfiguration_policy allows that",
		orNothing(now), orNothing(c.Contributes))
}

// Total returns the agent's resources: those in its configuration, what the machine has, and what isolators contribute. Hooks
// can replace them.
func (v *Inventory) Total() (resource.Resources, error) {
	total, err := agentResources(v.Conf.Resources, v.Conf.DefaultRole, v.Conf.WorkDir, v.isolators)
	if err != nil {
		return total, err
	}
	return pluginhook.Replace(total, v.changes.Resources)
}

// ContributedAttributes returns the attributes of the isolators and "arch", except those whose names the agent already has. They
// aren't saved with the agent's ID, so a release without "arch" can still take over.
func (v *Inventory) ContributedAttributes() []resource.Attribute {
	all, _ := v.Attributes() // AskHooks has checked them
	own := len(all)
	for _, i := range v.isolators {
		more, _ := isolator.Contribution{Attributes: i.attributes}.ParseAttributes() // the answer was validated
		all = withDefaults(all, more)
	}
	all = withDefaults(all, []resource.Attribute{{Name: "arch", Kind: resource.AttributeText, Text: runtime.GOARCH}})
	return all[own:]
}

// WatchContributions follows what the isolators contribute until ctx ends.
func (v *Inventory) WatchContributions(ctx context.Context) {
	for _, i := range v.isolators {
		go i.Contributions(ctx, func(now isolator.Contribution) { i.plugin.Report(v.contribute(i, now)) })
	}
}

// contribute changes the agent's resources if those of an isolator have failed or work again. It returns a problem for
// the agent's health, or "".
func (v *Inventory) contribute(i *agentIsolator, now isolator.Contribution) (problem string) {
	v.contributing.Lock()
	defer v.contributing.Unlock()
	before := i.contribution
	i.Unhealthy = before.after(now).Unhealthy // not Contributes, which others read without the lock
	if !i.Unhealthy.Equal(before.Unhealthy) {
		v.Log.Warn("resources of an isolator changed", "plugin", i.name, "contributes", now.Resources.String(),
			"unhealthy", now.Unhealthy.String(), "message", now.Message)
		total, err := v.Total()
		if err != nil {
			return err.Error()
		}
		v.Post(agent.ResourcesChanged{Total: total})
		if err := v.SaveIsolators(); err != nil {
			v.Log.Error("could not save which resources of the isolators work", "error", err)
		}
	}
	if err := i.check(now.Resources); err != nil {
		return err.Error()
	}
	if now.Unhealthy.IsEmpty() {
		return ""
	}
	return fmt.Sprintf("%s is unhealthy: %s", now.Unhealthy, now.Message)
}

func orNothing(r resource.Resources) string {
	if r.IsEmpty() {
		return "nothing"
	}
	return r.String()
}
