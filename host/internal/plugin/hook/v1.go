// Package hook calls hook plugins, checks the changes that they return, and applies them. On an agent, it also holds status updates
// while they wait for the hooks.
package hook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	contract "github.com/mezzo-cluster/mezzo/sdk/hook"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/hookconv"
	hookv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/hook/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Chain is the hooks of a daemon, in the order of the configuration. It may be empty, and is safe for concurrent use.
type Chain []link

// link is one hook.
type link struct {
	*plugin.Plugin
	points *plugin.Fact[[]string]
}

// New returns the chain of some plugins of kind hook.
func New(plugins []*plugin.Plugin) Chain {
	var c Chain
	for _, p := range plugins {
		c = append(c, link{p, plugin.NewFact(p, func(ctx context.Context, conn grpc.ClientConnInterface) ([]string, error) {
			response, err := hookv1.NewHookServiceClient(conn).Points(ctx, &hookv1.PointsRequest{})
			return response.GetPoints(), p.Wrap(err)
		})})
	}
	return c
}

// call calls one hook.
type call func(*plugin.Plugin, hookv1.HookServiceClient) error

// at makes a call if the hook has the point.
func (l link) at(ctx context.Context, point string, conn *plugin.Conn, f call) error {
	if points, err := l.points.Get(ctx, conn); err != nil || !slices.Contains(points, point) {
		return err
	}
	return f(l.Plugin, hookv1.NewHookServiceClient(conn))
}

// require calls the hooks that have a point until one fails. It waits for hooks that are down until ctx ends.
func (c Chain) require(ctx context.Context, point string, f call) error {
	for _, l := range c {
		if err := l.at(ctx, point, l.WaitingConn(), f); err != nil {
			return err
		}
	}
	return nil
}

// offer calls all hooks that have a point, even if some fail. It doesn't wait for hooks that are down.
func (c Chain) offer(ctx context.Context, point string, f call) (errs error) {
	for _, l := range c {
		errs = errors.Join(errs, l.at(ctx, point, l.Conn(), f))
	}
	return errs
}

// DecorateTask changes a task's labels and resources. r says whose task it is, and ofGroup is the executor of its group, or nil. It waits
// for hooks that are down.
func (c Chain) DecorateTask(ctx context.Context, r contract.DecorateTaskRequest, t *mesos.TaskInfo, ofGroup *mesos.ExecutorInfo) error {
	return c.require(ctx, contract.DecorateTask, func(p *plugin.Plugin, client hookv1.HookServiceClient) error {
		r.Task, r.Name, r.Labels = t.GetTaskId().GetValue(), t.GetName(), labelMap(t.GetLabels())
		var err error
		if r.Resources, err = wire.FromMesos(t.GetResources()); err != nil {
			return fmt.Errorf("the task has invalid resources: %w", err)
		}
		response, err := client.DecorateTask(ctx, hookconv.DecorateTaskRequestToProto(r))
		changes, invalid := hookconv.TaskChangesFromProto(response.GetChanges())
		if err := p.Check(err, cmp.Or(invalid, changes.Validate())); err != nil {
			return err
		}
		t.Labels = changeLabels(t.GetLabels(), changes.Labels)
		dropLabels(t.GetExecutor().GetLabels(), changes.Labels) // in the executor's container, they would win over the task's
		dropLabels(ofGroup.GetLabels(), changes.Labels)
		kept := slices.DeleteFunc(t.GetResources(), func(r *mesos.Resource) bool { return has(changes.Resources, r.GetName()) })
		t.Resources = slices.Concat(kept, wire.ToMesos(changes.Resources.Allocate(r.Role), wire.Format{}))
		return nil
	})
}

// DecorateAgent returns the changes of all hooks together. It waits for hooks that are down.
func (c Chain) DecorateAgent(ctx context.Context, r contract.DecorateAgentRequest) (all contract.AgentChanges, err error) {
	err = c.require(ctx, contract.DecorateAgent, func(p *plugin.Plugin, client hookv1.HookServiceClient) error {
		response, err := client.DecorateAgent(ctx, hookconv.DecorateAgentRequestToProto(r))
		changes, invalid := hookconv.AgentChangesFromProto(response.GetChanges())
		if err := p.Check(err, cmp.Or(invalid, changes.Validate())); err != nil {
			return err
		}
		attributes := contract.LabelChanges{Set: changes.Attributes}
		r.Attributes, all.Attributes = changeMap(r.Attributes, attributes), changeMap(all.Attributes, attributes)
		if r.Resources, err = Replace(r.Resources, changes.Resources); err == nil {
			all.Resources, err = Replace(all.Resources, changes.Resources)
		}
		return err
	})
	return all, err
}

// DecorateContainer changes a container's labels and environment. It waits for hooks that are down.
func (c Chain) DecorateContainer(ctx context.Context, s *containerizer.Spec) error {
	return c.require(ctx, contract.DecorateContainer, func(p *plugin.Plugin, client hookv1.HookServiceClient) error {
		response, err := client.DecorateContainer(ctx, describeContainer(s))
		changes := hookconv.ContainerChangesFromProto(response.GetChanges())
		if err := p.Check(err, changes.Validate()); err != nil {
			return err
		}
		s.Labels, s.Command.Environment = changeMap(s.Labels, changes.Labels), setVariables(s.Command.Environment, changes.Environment)
		return nil
	})
}

// DecorateStatus changes a status's labels and addresses. After an error, it has the changes of the other hooks.
func (c Chain) DecorateStatus(ctx context.Context, framework string, s *mesos.TaskStatus) error {
	return c.offer(ctx, contract.DecorateStatus, func(p *plugin.Plugin, client hookv1.HookServiceClient) error {
		response, err := client.DecorateStatus(ctx, &hookv1.DecorateStatusRequest{
			Framework: framework, Task: s.GetTaskId().GetValue(), Container: s.GetContainerStatus().GetContainerId().GetValue(),
			State: s.GetState().String(), Labels: labelMap(s.GetLabels()),
		})
		changes := hookconv.StatusChangesFromProto(response.GetChanges())
		if err := p.Check(err, changes.Validate()); err != nil {
			return err
		}
		s.Labels = changeLabels(s.GetLabels(), changes.Labels)
		setAddresses(s, changes.Addresses)
		return nil
	})
}

// AgentLost tells the hooks that are up about an agent.
func (c Chain) AgentLost(ctx context.Context, r contract.AgentLostRequest) error {
	return c.offer(ctx, contract.AgentLost, func(p *plugin.Plugin, client hookv1.HookServiceClient) error {
		_, err := client.AgentLost(ctx, hookconv.AgentLostRequestToProto(r))
		return p.Wrap(err)
	})
}

// ContainerEnded tells the hooks that are up about a container.
func (c Chain) ContainerEnded(ctx context.Context, r contract.ContainerEndedRequest) error {
	return c.offer(ctx, contract.ContainerEnded, func(p *plugin.Plugin, client hookv1.HookServiceClient) error {
		_, err := client.ContainerEnded(ctx, hookconv.ContainerEndedRequestToProto(r))
		return p.Wrap(err)
	})
}

// Leading tells the hooks that are up that their master is the leader.
func (c Chain) Leading(ctx context.Context, r contract.LeadingRequest) (errs error) {
	for _, l := range c {
		if d := l.Description(); d != nil && slices.Contains(d.Services, hookv1.LeaderService_ServiceDesc.ServiceName) {
			_, err := hookv1.NewLeaderServiceClient(l.Conn()).Leading(ctx, hookconv.LeadingRequestToProto(r))
			errs = errors.Join(errs, l.Wrap(err))
		}
	}
	return errs
}
