package serve

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"slices"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	"github.com/mezzo-cluster/mezzo/sdk/internal/schema"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
	authorizerv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/authorizer/v1"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// Constructor creates a plugin from its configuration. It's called once. If it returns an error, it must leave nothing
// behind. Use sdk.ConfigError to say which attribute an error is about, and Host.Warn for warnings.
type Constructor[C, T any] func(ctx context.Context, h sdk.Host, config C) (T, error)

// Option changes a plugin's description or how it runs.
type Option func(*definition)

// Doc sets a line of text that says what the plugin is for.
func Doc(text string) Option { return func(d *definition) { d.doc = text } }

// AtExit sets a function that runs when the plugin has stopped serving. It doesn't run if the plugin is killed.
func AtExit(f func()) Option { return func(d *definition) { d.atExit = f } }

// definition describes a plugin that isn't configured yet, without the vendor's types.
type definition struct {
	name, version, kind, doc string
	services, capabilities   []string
	schema                   *pluginv1.Block
	// build creates the plugin from its configuration. It returns problems with the configuration and the constructor's
	// error.
	build func(ctx context.Context, h sdk.Host, config []byte) ([]schema.Problem, error)
	// register registers the services of the plugin's kind.
	register func(s *grpc.Server, b *base)
	atExit   func() // may be nil
	// documents is nil unless the plugin is a document.Reader.
	documents *documentServer
}

// Allocator runs an allocator that considers the whole cluster each time. It does not return.
func Allocator[C any, T allocator.Cycler](name, version string, construct Constructor[C, T], opts ...Option) {
	construct, documents := withDocuments(construct) // the adapter below hides the plugin's own methods
	EventAllocator(name, version, func(ctx context.Context, h sdk.Host, c C) (allocator.Allocator, error) {
		v, err := construct(ctx, h, c)
		if err != nil {
			return nil, err
		}
		return allocator.FromCycler(v, allocator.DefaultInterval), nil
	}, append(slices.Clip(opts), documents)...)
}

// EventAllocator runs an allocator that handles events. It does not return.
func EventAllocator[C any, T allocator.Allocator](name, version string, construct Constructor[C, T], opts ...Option) {
	server := &allocatorServer{}
	d := define(kind.Allocator, name, version, construct, opts, func(v T) { server.allocator = v })
	d.services = []string{allocatorv1.AllocatorService_ServiceDesc.ServiceName}
	d.register = func(s *grpc.Server, b *base) {
		server.base = b
		if d.documents != nil {
			server.documents = d.documents.changed
		}
		allocatorv1.RegisterAllocatorServiceServer(s, server)
		allocatorv1.RegisterReportServiceServer(s, server)
	}
	run(d)
}

// Authorizer runs an authorizer. It also serves authorizer.PolicyTools, Replayer and Shadower if T implements them. It does not return.
func Authorizer[C any, T authorizer.Authorizer](name, version string, construct Constructor[C, T], opts ...Option) {
	server, tools := &authorizerServer{}, &policyToolsServer{}
	hasTools, replays, shadows := implements[T, authorizer.PolicyTools](), implements[T, authorizer.Replayer](), implements[T, authorizer.Shadower]()
	d := define(kind.Authorizer, name, version, construct, opts, func(v T) {
		server.authorizer = v
		tools.tools, _ = any(v).(authorizer.PolicyTools)
	})
	d.services = []string{authorizerv1.AuthorizerService_ServiceDesc.ServiceName}
	if hasTools {
		d.services = append(d.services, authorizerv1.PolicyToolsService_ServiceDesc.ServiceName)
	}
	if replays {
		d.services = append(d.services, authorizerv1.ReplayService_ServiceDesc.ServiceName)
	}
	if shadows {
		d.services = append(d.services, authorizerv1.ShadowService_ServiceDesc.ServiceName)
	}
	d.register = func(s *grpc.Server, _ *base) {
		authorizerv1.RegisterAuthorizerServiceServer(s, server)
		if hasTools {
			authorizerv1.RegisterPolicyToolsServiceServer(s, tools)
		}
		if replays {
			authorizerv1.RegisterReplayServiceServer(s, replayServer{s: server})
		}
		if shadows {
			authorizerv1.RegisterShadowServiceServer(s, shadowServer{s: server})
		}
	}
	run(d)
}

// Isolator runs an isolator. It also serves the optional interfaces of package isolator that T implements. If T has
// methods of one but doesn't implement it, Isolator prints an error and ends the process. It does not return.
func Isolator[C any, T isolator.Isolator](name, version string, construct Constructor[C, T], opts ...Option) {
	if err := checkAbilities(reflect.TypeFor[T]()); err != nil {
		fmt.Fprintf(os.Stderr, "isolator plugin %s: %v\n", name, err)
		os.Exit(1)
	}
	server := newIsolatorServer()
	contributes, launches := implements[T, isolator.Contributor](), implements[T, isolator.Launcher]()
	d := define(kind.Isolator, name, version, construct, opts, func(v T) { server.isolator = v })
	if err := checkDeclared(reflect.TypeFor[T](), d.capabilities); err != nil {
		fmt.Fprintf(os.Stderr, "isolator plugin %s: %v\n", name, err)
		os.Exit(1)
	}
	server.hasState = slices.Contains(d.capabilities, string(isolator.CanTellState))
	d.services = []string{isolatorv1.IsolatorService_ServiceDesc.ServiceName}
	if contributes {
		d.services = append(d.services, isolatorv1.ContributorService_ServiceDesc.ServiceName)
	}
	if launches {
		d.services = append(d.services, isolatorv1.LauncherService_ServiceDesc.ServiceName)
	}
	d.register = func(s *grpc.Server, _ *base) {
		isolatorv1.RegisterIsolatorServiceServer(s, server)
		if contributes {
			isolatorv1.RegisterContributorServiceServer(s, contributorServer{s: server})
		}
		if launches {
			isolatorv1.RegisterLauncherServiceServer(s, launcherServer{s: server})
			isolatorv1.RegisterRuntimeServiceServer(s, launcherServer{s: server})
			isolatorv1.RegisterDiscoveryServiceServer(s, launcherServer{s: server})
		}
	}
	run(d)
}

// implements reports whether every T is an I.
func implements[T, I any]() bool { return reflect.TypeFor[T]().Implements(reflect.TypeFor[I]()) }

// define does what is common to all kinds of plugins. If the vendor's configuration struct is invalid, it prints an
// error and ends the process.
func define[C, T any](of, name, version string, construct Constructor[C, T], opts []Option, use func(T)) *definition {
	d := &definition{kind: of, name: name, version: version}
	construct, documents := withDocuments(construct)
	documents(d)
	for _, o := range opts {
		o(d)
	}
	var err error
	if d.schema, err = schema.Derive(reflect.TypeFor[C]()); err != nil {
		fmt.Fprintf(os.Stderr, "%s plugin %s: derive the configuration's schema: %v\n", of, name, err)
		os.Exit(1)
	}
	d.build = func(ctx context.Context, h sdk.Host, config []byte) ([]schema.Problem, error) {
		problems := schema.Check(d.schema, config)
		if h.ToolsOnly {
			problems = slices.DeleteFunc(problems, func(p schema.Problem) bool { return p.Missing })
		}
		if len(problems) > 0 {
			return problems, nil
		}
		var c C
		if problems := schema.Decode(config, &c); len(problems) > 0 {
			return problems, nil
		}
		v, err := construct(ctx, h, c)
		if err == nil {
			use(v)
		}
		return nil, err
	}
	return d
}
