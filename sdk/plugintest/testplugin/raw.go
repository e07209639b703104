package main

import (
	"context"
	"os"

	goplugin "github.com/hashicorp/go-plugin"
	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
	resourcev1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/resource/v1"
)

// rawPlugin serves answers that package serve would reject.
type rawPlugin struct {
	goplugin.NetRPCUnsupportedPlugin
	pluginv1.UnimplementedPluginServiceServer
	kind    string
	service string
	more    []string // other services
	add     func(*grpc.Server)
	heed    grpc.UnaryServerInterceptor // called for every call; may be nil
}

// serve never returns.
func (p *rawPlugin) serve() {
	goplugin.Serve(&goplugin.ServeConfig{
		HandshakeConfig: goplugin.HandshakeConfig{
			ProtocolVersion: handshake.ProtocolVersion, MagicCookieKey: handshake.CookieKey, MagicCookieValue: handshake.CookieValue,
		},
		Plugins: goplugin.PluginSet{handshake.PluginName: p},
		GRPCServer: func(opts []grpc.ServerOption) *grpc.Server {
			if p.heed != nil {
				opts = append(opts, grpc.UnaryInterceptor(p.heed))
			}
			return grpc.NewServer(opts...)
		},
	})
	os.Exit(0)
}

func (p *rawPlugin) GRPCServer(_ *goplugin.GRPCBroker, s *grpc.Server) error {
	pluginv1.RegisterPluginServiceServer(s, p)
	p.add(s)
	return nil
}

func (p *rawPlugin) GRPCClient(_ context.Context, _ *goplugin.GRPCBroker, c *grpc.ClientConn) (any, error) {
	return c, nil
}

func (p *rawPlugin) Describe(context.Context, *pluginv1.DescribeRequest) (*pluginv1.DescribeResponse, error) {
	return &pluginv1.DescribeResponse{Name: "test", Version: version, Kinds: []string{p.kind}, Services: append([]string{p.service}, p.more...)}, nil
}

func (p *rawPlugin) Configure(context.Context, *pluginv1.ConfigureRequest) (*pluginv1.ConfigureResponse, error) {
	return &pluginv1.ConfigureResponse{}, nil
}

func (p *rawPlugin) Drain(context.Context, *pluginv1.DrainRequest) (*pluginv1.DrainResponse, error) {
	return &pluginv1.DrainResponse{}, nil
}

// serveOld serves a version of the contract that doesn't exist.
func serveOld(kind string) {
	(&rawPlugin{kind: kind, service: "mezzo." + kind + ".v0.Service", add: func(*grpc.Server) {}}).serve()
}

// serveLies returns invalid answers, for the kinds where package serve prevents that.
func serveLies(kind string) {
	switch kind {
	case "authorizer":
		(&rawPlugin{kind: kind, service: authorizerv1.AuthorizerService_ServiceDesc.ServiceName, add: func(s *grpc.Server) {
			authorizerv1.RegisterAuthorizerServiceServer(s, lyingAuthorizer{})
		}}).serve()
	case "allocator":
		(&rawPlugin{kind: kind, service: allocatorv1.AllocatorService_ServiceDesc.ServiceName, add: func(s *grpc.Server) {
			allocatorv1.RegisterAllocatorServiceServer(s, lyingAllocator{})
		}}).serve()
	}
}

// lyingAuthorizer returns too many decisions, and no revision.
type lyingAuthorizer struct {
	authorizerv1.UnimplementedAuthorizerServiceServer
}

func (lyingAuthorizer) Authorize(context.Context, *authorizerv1.AuthorizeRequest) (*authorizerv1.AuthorizeResponse, error) {
	allowed := &authorizerv1.Decision{Allowed: true}
	return &authorizerv1.AuthorizeResponse{Decisions: []*authorizerv1.Decision{allowed, allowed, allowed}, Revision: "1"}, nil
}

func (lyingAuthorizer) Filter(context.Context, *authorizerv1.FilterRequest) (*authorizerv1.FilterResponse, error) {
	return &authorizerv1.FilterResponse{Answer: &authorizerv1.FilterResponse_Predicate{
		Predicate: &authorizerv1.Predicate{Op: authorizerv1.Op_OP_TRUE},
	}}, nil
}

// lyingAllocator proposes resources that don't exist, with decreasing IDs.
type lyingAllocator struct {
	allocatorv1.UnimplementedAllocatorServiceServer
}

func (lyingAllocator) Run(stream grpc.BidiStreamingServer[allocatorv1.RunRequest, allocatorv1.RunResponse]) error {
	for id := uint64(10); ; {
		r, err := stream.Recv()
		if err != nil {
			return err
		}
		if r.GetSnapshot() == nil || !r.GetSnapshot().GetLast() {
			continue
		}
		for range 2 {
			id--
			a := &allocatorv1.Allocation{
				Id: id, FrameworkId: "nobody", Role: "*", AgentId: "nowhere",
				Resources: &resourcev1.Resources{Items: []*resourcev1.Resource{{Name: "cpus", Scalar: 1_000_000}}},
			}
			m := &allocatorv1.RunResponse_Allocations{Allocations: &allocatorv1.Allocations{Allocations: []*allocatorv1.Allocation{a}}}
			if err := stream.Send(&allocatorv1.RunResponse{Message: m}); err != nil {
				return err
			}
		}
	}
}
