package plugintest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/hook"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/hookconv"
	hookv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/hook/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func hookChecks() []check {
	const read = "docs/reference/wire.md#hooks"
	return []check{
		{
			name: "valid changes", read: read,
			says: "Each method that Points lists returns valid changes of at most 16 KiB. Tasks and containers can be refused with " +
				"INVALID_ARGUMENT or FAILED_PRECONDITION.",
			run: func(b *bench) {
				_, use := b.hooking()
				use()
			},
		},
		{
			name: "same agent after a restart", run: checkSameAgent, read: read,
			says: "DecorateAgent returns the same after a restart. An agent with other attributes can't register again.",
		},
		concurrently((*bench).hooking, read),
	}
}

func probeHook(ctx context.Context, conn grpc.ClientConnInterface) error {
	_, err := hookv1.NewHookServiceClient(conn).Points(ctx, &hookv1.PointsRequest{})
	return err
}

// hook starts a hook and returns its points.
func (b *bench) hook(dataDir string) (*plugin, []string) {
	p := b.ready(dataDir)
	ctx, cancel := b.call()
	defer cancel()
	response, err := hookv1.NewHookServiceClient(p.conn).Points(ctx, &hookv1.PointsRequest{})
	if err != nil {
		b.fatalf("Points: %v", err)
	}
	return p, response.GetPoints()
}

// hooking uses a hook at each of its points.
func (b *bench) hooking() (*plugin, func()) {
	p, points := b.hook(b.dataDir())
	sandbox := b.dataDir()
	return p, func() {
		for _, point := range points {
			if _, err := p.callHook(point, sandbox); err != nil {
				b.errorf("%s: %v", point, err)
				return
			}
		}
	}
}

// callHook calls a hook at one point, and validates its response.
func (p *plugin) callHook(point, sandbox string) (proto.Message, error) {
	ctx, cancel := p.bench.call()
	defer cancel()
	client, id, labels := hookv1.NewHookServiceClient(p.conn), "kit-"+rand.Text(), p.bench.Labels
	some, _ := resource.Parse("cpus:1;mem:128", "*") // it's valid
	switch point {
	case hook.DecorateTask:
		r, err := client.DecorateTask(ctx, hookconv.DecorateTaskRequestToProto(hook.DecorateTaskRequest{
			Framework: "kit", Role: "*", Agent: "kit", Task: id, Labels: labels, Resources: some,
		}))
		changes, invalid := hookconv.TaskChangesFromProto(r.GetChanges())
		return r, cmp.Or(unlessRefused(err), invalid, changes.Validate())
	case hook.DecorateAgent:
		r, err := client.DecorateAgent(ctx, hookconv.DecorateAgentRequestToProto(hook.DecorateAgentRequest{Hostname: "kit", Resources: some}))
		changes, invalid := hookconv.AgentChangesFromProto(r.GetChanges())
		return r, cmp.Or(err, invalid, changes.Validate())
	case hook.DecorateContainer:
		r, err := client.DecorateContainer(ctx, &hookv1.DecorateContainerRequest{
			Container: id, Framework: "kit", Role: "*", Task: id, Labels: labels, Sandbox: sandbox,
		})
		return r, cmp.Or(unlessRefused(err), hookconv.ContainerChangesFromProto(r.GetChanges()).Validate())
	case hook.DecorateStatus:
		r, err := client.DecorateStatus(ctx, &hookv1.DecorateStatusRequest{Framework: "kit", Task: id, Container: id, State: "TASK_RUNNING"})
		return r, cmp.Or(err, hookconv.StatusChangesFromProto(r.GetChanges()).Validate())
	case hook.AgentLost:
		return client.AgentLost(ctx, &hookv1.AgentLostRequest{Agent: id, Reason: "unreachable"})
	case hook.ContainerEnded:
		return client.ContainerEnded(ctx, &hookv1.ContainerEndedRequest{Container: id})
	}
	return nil, errors.New("the contract has no such point")
}

func unlessRefused(err error) error {
	if code := status.Code(err); code == codes.InvalidArgument || code == codes.FailedPrecondition {
		return nil
	}
	return err
}

func checkSameAgent(b *bench) {
	dir := b.dataDir()
	var answers [2]proto.Message
	for i := range answers {
		p, points := b.hook(dir)
		if !slices.Contains(points, hook.DecorateAgent) {
			b.skip("the plugin doesn't implement DecorateAgent")
		}
		var err error
		if answers[i], err = p.callHook(hook.DecorateAgent, ""); err != nil {
			b.fatalf("DecorateAgent: %v", err)
		}
		p.kill()
	}
	if !proto.Equal(answers[0], answers[1]) {
		b.errorf("DecorateAgent returns %v after a restart, but returned %v before", answers[1], answers[0])
	}
}
