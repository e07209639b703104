// Package inventory detects and monitors an agent's resources, operating system, free disk space and capacity for oversubscription.
// It applies the changes from isolators and hooks. It imports the plugin host, the configuration, and the state machine's events.
package inventory

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	pluginhook "github.com/mezzo-cluster/mezzo/host/internal/plugin/hook"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Inventory tracks an agent's resources and attributes. Before using it, call OpenIsolators and then AskHooks.
type Inventory struct {
	Conf  *config.Agent
	Store *durable.Store
	Log   *slog.Logger
	// Recovering is true if the agent recorded any containers before it restarted.
	Recovering bool
	// Post queues an event for the state machine.
	Post func(agent.Event)

	isolators []*agentIsolator
	// contributing guards the isolators' contributed resources after the agent has started.
	contributing sync.Mutex
	// changes holds the changes that hooks made to the agent's attributes and resources at startup.
	changes hook.AgentChanges
}

// AskHooks asks the hooks for the agent's attributes and resources.
func (v *Inventory) AskHooks(ctx context.Context, hooks pluginhook.Chain) error {
	name, nameErr := Hostname(v.Conf.Hostname)
	attributes, attributesErr := v.Attributes()
	total, err := v.Total()
	if err = cmp.Or(err, nameErr, attributesErr); err != nil {
		return err
	}
	r := hook.DecorateAgentRequest{Hostname: name, Resources: total, Attributes: map[string]string{}}
	for _, x := range attributes {
		r.Attributes[x.Name] = x.Value()
	}
	ctx, cancel := context.WithTimeout(ctx, v.Conf.LaunchTimeout)
	defer cancel()
	if v.changes, err = hooks.DecorateAgent(ctx, r); err != nil {
		return fmt.Errorf("ask the hooks about the agent: %w", err)
	}
	return nil
}

// Attributes returns the agent's configured attributes with the hooks' changes applied. It adds os and os_version if they aren't set.
func (v *Inventory) Attributes() ([]resource.Attribute, error) {
	all, err := resource.ParseAttributes(v.Conf.Attributes)
	set := v.changes.Attributes
	for _, name := range slices.Sorted(maps.Keys(set)) {
		added, _ := resource.NewAttribute(name, set[name]) // can't fail: the hooks' response was already validated
		all = append(slices.DeleteFunc(all, func(x resource.Attribute) bool { return x.Name == name }), added)
	}
	return withDefaults(all, systemAttributes()), err
}

// Describe returns the agent's description, without its ID, its resources and the ContributedAttributes.
func (v *Inventory) Describe(port int32) (*mesos.AgentInfo, error) {
	name, err := Hostname(v.Conf.Hostname)
	if err != nil {
		return nil, err
	}
	attributes, err := v.Attributes()
	if err != nil {
		return nil, fmt.Errorf("attributes: %w", err)
	}
	return &mesos.AgentInfo{
		Hostname: &name, Port: &port, Attributes: wire.AttributesToMesos(attributes), Checkpoint: new(true),
		Domain: config.Domain(v.Conf.Region, v.Conf.Zone),
	}, nil
}

// Compatible returns an error if the agent has changed too much to keep its saved ID. Detected resources, such as the
// machine's memory, may change. For resources that an isolator provides, the only allowed change is that some have failed.
func (v *Inventory) Compatible(info *mesos.AgentInfo, total resource.Resources) error {
	return v.compatible(v.Store.Agent(), info, total)
}

// compatible compares with the description that the agent first registered with. That one is never updated, so an agent
// can always go back to a configuration that it has run with, also to one with a stricter policy.
func (v *Inventory) compatible(saved durable.Agent, info *mesos.AgentInfo, total resource.Resources) error {
	if saved.ID == "" {
		return nil
	}
	old := &mesos.AgentInfo{}
	if err := proto.Unmarshal(saved.Info, old); err != nil {
		return fmt.Errorf("decode saved description of agent %s: %w", saved.ID, err)
	}
	had, err := wire.FromMesos(old.GetResources())
	if err != nil {
		return fmt.Errorf("decode saved resources of agent %s: %w", saved.ID, err)
	}
	present := proto.CloneOf(info)
	if present.Resources, err = ignoringFound(had, total, v.Conf.Resources, v.isolators); err != nil {
		return err
	}
	present.Attributes = ignoringSystem(old.GetAttributes(), present.GetAttributes())
	check := agent.Compatible
	switch v.Conf.ReconfigurationPolicy {
	case "additive":
		check = agent.CompatibleAdditive
	case "any":
		check = agent.CompatibleAny
	}
	if err = check(saved.Info, present); err == nil {
		return nil
	}
	advice := `To change it and keep the agent's tasks, set reconfiguration_policy = "any" in the agent block`
	if agent.CompatibleAny(saved.Info, present) != nil {
		advice = "To change it anyway, start the agent with the old configuration and send it SIGUSR1. It then ends its tasks and gives up " +
			"its ID, but keeps its reservations and volumes"
	}
	return fmt.Errorf("agent %s can't register again with this configuration (reconfiguration_policy = %q): %w\n%s",
		saved.ID, v.Conf.ReconfigurationPolicy, err, advice)
}
