package serve

import (
	"context"
	"fmt"
	"os"
	"reflect"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/hookconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	hookv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/hook/v1"
)

// Hook runs a hook plugin. It serves the interfaces of package hook that T implements. If T has the method of one with
// another signature, Hook prints an error and ends the process. It doesn't return.
func Hook[C, T any](name, version string, construct Constructor[C, T], opts ...Option) {
	points, err := pointsOf(reflect.TypeFor[T]())
	if err != nil {
		fmt.Fprintf(os.Stderr, "hook plugin %s: %v\n", name, err)
		os.Exit(1)
	}
	server := &hookServer{points: points}
	d := define(kind.Hook, name, version, construct, opts, func(v T) { server.hook = v })
	d.services = []string{hookv1.HookService_ServiceDesc.ServiceName}
	observes := implements[T, hook.LeaderObserver]()
	if observes {
		d.services = append(d.services, hookv1.LeaderService_ServiceDesc.ServiceName)
	}
	d.register = func(s *grpc.Server, _ *base) {
		hookv1.RegisterHookServiceServer(s, server)
		if observes {
			hookv1.RegisterLeaderServiceServer(s, leaderServer{s: server})
		}
	}
	run(d)
}

// pointsOf returns the points at which a hook wants to be called.
func pointsOf(t reflect.Type) (points []string, err error) {
	for _, ability := range []reflect.Type{
		reflect.TypeFor[hook.TaskDecorator](), reflect.TypeFor[hook.AgentObserver](), reflect.TypeFor[hook.AgentDecorator](),
		reflect.TypeFor[hook.ContainerDecorator](), reflect.TypeFor[hook.StatusDecorator](), reflect.TypeFor[hook.ContainerObserver](),
	} {
		name := ability.Method(0).Name
		_, has := t.MethodByName(name)
		_, pointerHas := reflect.PointerTo(t).MethodByName(name)
		if t.Implements(ability) {
			points = append(points, name)
		} else if has || pointerHas {
			return nil, fmt.Errorf("%s has the method %s, but doesn't implement %s; correct its signature or its receiver", t, name, ability)
		}
	}
	return points, nil
}

// hookServer serves a hook.
type hookServer struct {
	hookv1.UnimplementedHookServiceServer
	points []string
	hook   any
}

var errNoPoint = sdk.Errorf(sdk.Unimplemented, "the hook doesn't have this method")

// decorate calls a method of the interface I, if the hook implements it.
func decorate[I, R, C any](ctx context.Context, s *hookServer, method func(I, context.Context, R) (C, error), r R) (changes C, err error) {
	if h, ok := s.hook.(I); ok {
		return method(h, ctx, r)
	}
	return changes, errNoPoint
}

// Points implements hookv1.HookServiceServer.
func (s *hookServer) Points(context.Context, *hookv1.PointsRequest) (*hookv1.PointsResponse, error) {
	return &hookv1.PointsResponse{Points: s.points}, nil
}

// DecorateTask implements hookv1.HookServiceServer.
func (s *hookServer) DecorateTask(ctx context.Context, r *hookv1.DecorateTaskRequest) (*hookv1.DecorateTaskResponse, error) {
	request, err := hookconv.DecorateTaskRequestFromProto(r)
	if err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	c, err := decorate(ctx, s, hook.TaskDecorator.DecorateTask, request)
	return &hookv1.DecorateTaskResponse{Changes: hookconv.TaskChangesToProto(c)}, err
}

// DecorateAgent implements hookv1.HookServiceServer.
func (s *hookServer) DecorateAgent(ctx context.Context, r *hookv1.DecorateAgentRequest) (*hookv1.DecorateAgentResponse, error) {
	request, err := hookconv.DecorateAgentRequestFromProto(r)
	if err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	c, err := decorate(ctx, s, hook.AgentDecorator.DecorateAgent, request)
	return &hookv1.DecorateAgentResponse{Changes: hookconv.AgentChangesToProto(c)}, err
}

// DecorateContainer implements hookv1.HookServiceServer.
func (s *hookServer) DecorateContainer(ctx context.Context, r *hookv1.DecorateContainerRequest) (*hookv1.DecorateContainerResponse, error) {
	c, err := decorate(ctx, s, hook.ContainerDecorator.DecorateContainer, hookconv.DecorateContainerRequestFromProto(r))
	return &hookv1.DecorateContainerResponse{Changes: hookconv.ContainerChangesToProto(c)}, err
}

// DecorateStatus implements hookv1.HookServiceServer.
func (s *hookServer) DecorateStatus(ctx context.Context, r *hookv1.DecorateStatusRequest) (*hookv1.DecorateStatusResponse, error) {
	c, err := decorate(ctx, s, hook.StatusDecorator.DecorateStatus, hookconv.DecorateStatusRequestFromProto(r))
	return &hookv1.DecorateStatusResponse{Changes: hookconv.StatusChangesToProto(c)}, err
}

// AgentLost implements hookv1.HookServiceServer.
func (s *hookServer) AgentLost(ctx context.Context, r *hookv1.AgentLostRequest) (*hookv1.AgentLostResponse, error) {
	if h, ok := s.hook.(hook.AgentObserver); ok {
		return &hookv1.AgentLostResponse{}, h.AgentLost(ctx, hookconv.AgentLostRequestFromProto(r))
	}
	return nil, errNoPoint
}

// ContainerEnded implements hookv1.HookServiceServer.
func (s *hookServer) ContainerEnded(ctx context.Context, r *hookv1.ContainerEndedRequest) (*hookv1.ContainerEndedResponse, error) {
	if h, ok := s.hook.(hook.ContainerObserver); ok {
		return &hookv1.ContainerEndedResponse{}, h.ContainerEnded(ctx, hookconv.ContainerEndedRequestFromProto(r))
	}
	return nil, errNoPoint
}

// leaderServer serves a hook that is a LeaderObserver.
type leaderServer struct {
	hookv1.UnimplementedLeaderServiceServer
	s *hookServer
}

// Leading implements hookv1.LeaderServiceServer.
func (s leaderServer) Leading(ctx context.Context, r *hookv1.LeadingRequest) (*hookv1.LeadingResponse, error) {
	return &hookv1.LeadingResponse{}, s.s.hook.(hook.LeaderObserver).Leading(ctx, hookconv.LeadingRequestFromProto(r))
}
