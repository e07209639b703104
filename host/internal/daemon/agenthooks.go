package daemon

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	pluginhook "github.com/mezzo-cluster/mezzo/host/internal/plugin/hook"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// agentHooks are an agent's hook plugins.
type agentHooks struct {
	pluginhook.Chain
	// changes is what they have changed about the agent at its start.
	changes hook.AgentChanges
	// outbox holds the messages to the master while they wait for the hooks.
	outbox hookOutbox
}

// openHooks asks the hooks for the agent's attributes and resources.
func (a *agentDaemon) openHooks(ctx context.Context) error {
	a.hooks.Chain = pluginhook.New(a.plugins.Of(kind.Hook))
	a.hooks.outbox = hookOutbox{decorate: a.hooks.DecorateStatus, log: a.Log, warning: rate.Sometimes{Interval: time.Minute}}
	name, nameErr := hostname(a.conf.Hostname)
	attributes, attributesErr := a.attributes()
	total, err := a.total()
	if err = cmp.Or(err, nameErr, attributesErr); err != nil {
		return err
	}
	r := hook.DecorateAgentRequest{Hostname: name, Resources: total, Attributes: map[string]string{}}
	for _, x := range attributes {
		r.Attributes[x.Name] = x.Value()
	}
	ctx, cancel := context.WithTimeout(ctx, a.conf.LaunchTimeout)
	defer cancel()
	if a.hooks.changes, err = a.hooks.DecorateAgent(ctx, r); err != nil {
		return fmt.Errorf("ask the hooks about the agent: %w", err)
	}
	return nil
}

// attributes returns the agent's attributes: those in its configuration, those of the hooks, and its operating system.
func (a *agentDaemon) attributes() ([]resource.Attribute, error) {
	all, err := resource.ParseAttributes(a.conf.Attributes)
	set := a.hooks.changes.Attributes
	for _, name := range slices.Sorted(maps.Keys(set)) {
		added, _ := resource.NewAttribute(name, set[name]) // the answer was validated
		all = append(slices.DeleteFunc(all, func(x resource.Attribute) bool { return x.Name == name }), added)
	}
	return withSystem(all), err
}

// sendDecorated sends a message to the master once the hooks have changed it. Answers to pings never wait, nor do the messages of executors,
// which could pile up.
func (a *agentDaemon) sendDecorated(conn string, msg *linkv1.ToMaster) {
	if len(a.hooks.Chain) == 0 || msg.GetPong() != nil || msg.GetMessage() != nil {
		a.client.Send(conn, msg)
		return
	}
	a.hooks.outbox.add(msg, func(msg *linkv1.ToMaster) { a.client.Send(conn, msg) })
}
