package isolator

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// Isolator calls an isolator plugin. It has the methods of all the contract's interfaces. A call that the
// plugin doesn't implement succeeds and does nothing. Isolator is safe for concurrent use.
type Isolator struct {
	plugin *plugin.Plugin
	logger *slog.Logger
	// client waits for the plugin and repeats calls; ask doesn't.
	client isolatorv1.IsolatorServiceClient
	ask    isolatorv1.IsolatorServiceClient
	// launcher is like client, for plugins that start containers.
	launcher isolatorv1.LauncherServiceClient
	runtime  isolatorv1.RuntimeServiceClient

	mu        sync.Mutex
	judge     func(Facts) error
	recovered bool
	instance  string
	// known has the containers that a new process of the plugin must be told about.
	known known
}

// New returns a client for a plugin of kind isolator. Call Recover first.
func New(p *plugin.Plugin, logger *slog.Logger) *Isolator {
	i := &Isolator{
		plugin:   p,
		logger:   logger.With("kind", "isolator", "plugin", p.Spec().Name),
		client:   isolatorv1.NewIsolatorServiceClient(p.WaitingConn()),
		ask:      isolatorv1.NewIsolatorServiceClient(p.Conn()),
		launcher: isolatorv1.NewLauncherServiceClient(p.WaitingConn()),
		runtime:  isolatorv1.NewRuntimeServiceClient(p.WaitingConn()),
	}
	p.OnStart(i.started)
	return i
}

// operation returns a new operation ID. All attempts of one call use the same ID.
func operation() string { return rand.Text() }

// wrap is like Plugin.Wrap, but returns nil if the plugin doesn't implement the call.
func (i *Isolator) wrap(err error) error {
	if status.Code(err) == codes.Unimplemented {
		return nil
	}
	return i.plugin.Wrap(err)
}

// Recover tells the plugin about all containers, and returns those that only the plugin knows. From then on, the
// Isolator does the same with every new process of the plugin, and cleans up containers that only that process knows.
func (i *Isolator) Recover(ctx context.Context, r contract.RecoverRequest) ([]contract.Container, error) {
	unknown, err := i.recover(ctx, i.client, r)
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	i.instance, i.recovered = r.Instance, true
	for _, c := range r.Containers {
		i.known.put(c, "")
	}
	for _, id := range r.Ended {
		i.known.end(id)
	}
	i.mu.Unlock()
	return unknown, nil
}

// Charge counts a recovered container toward its principal's share. It ignores unknown containers.
func (i *Isolator) Charge(container, principal string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if c, found := i.known.byID[container]; found {
		i.known.put(c.Container, principal)
	}
}

func (i *Isolator) recover(ctx context.Context, client isolatorv1.IsolatorServiceClient, r contract.RecoverRequest) ([]contract.Container, error) {
	response, err := client.Recover(ctx, isolatorconv.RecoverRequestToProto(operation(), r))
	if err != nil {
		return nil, i.wrap(err)
	}
	ids := map[string]bool{}
	for _, c := range r.Containers {
		ids[c.ID] = true
	}
	unknown := convert.List(response.GetUnknown(), isolatorconv.ContainerFromProto)
	for n := range unknown {
		c := &unknown[n]
		if c.ID == "" || ids[c.ID] || len(c.Handle.Data) > handshake.MaxHandle {
			return nil, i.plugin.Bug("the unknown container %.80q has no ID, is listed twice, is known, or has a handle that is too large", c.ID)
		}
		if c.Instance != "" && c.Instance != r.Instance {
			return nil, i.plugin.Bug("the unknown container %.80q belongs to agent %.80q", c.ID, c.Instance)
		}
		ids[c.ID], c.Instance = true, r.Instance
	}
	return unknown, nil
}

// restarted tells a new process of the plugin which containers exist, before it gets any other call.
func (i *Isolator) restarted(ctx context.Context, client isolatorv1.IsolatorServiceClient, known contract.RecoverRequest) error {
	unknown, err := i.recover(ctx, client, known)
	if err != nil {
		return err
	}
	for _, c := range unknown {
		i.logger.Warn("cleaning up a container that only the plugin knows", "container", c.ID)
		if err := i.cleanup(ctx, client, contract.CleanupRequest{Container: c}); err != nil {
			// No container can be launched without the plugin, so it must start anyway. Its next process tries again.
			i.logger.Error("could not clean up an unknown container", "container", c.ID, "error", err)
		}
	}
	return nil
}

// Prepare lets the plugin prepare a container, and returns its plan for it.
func (i *Isolator) Prepare(ctx context.Context, s contract.Spec) (contract.Plan, error) {
	if err := i.remember(s); err != nil {
		return contract.Plan{}, err
	}
	response, err := i.client.Prepare(ctx, &isolatorv1.PrepareRequest{OperationId: operation(), Spec: isolatorconv.SpecToProto(s)})
	if err != nil {
		return contract.Plan{}, i.plugin.Wrap(err)
	}
	plan := isolatorconv.PlanFromProto(response.GetPlan())
	err = checkPlan(plan)
	if err == nil && plan.Claim && !launches(i.plugin.Description()) {
		err = errors.New("it claims the container, but the plugin has no launcher")
	}
	if err != nil {
		return contract.Plan{}, i.plugin.Bug("invalid plan for container %s: %w", s.Container.ID, err)
	}
	plan.Handle.Plugin, plan.Handle.Version = "", ""
	if d := i.plugin.Description(); d != nil {
		plan.Handle.Plugin, plan.Handle.Version = d.Name, d.Version
	}
	s.Container.Handle = plan.Handle
	if err := i.remember(s); err != nil {
		return contract.Plan{}, err // the plugin gets no handle for Cleanup, as if the agent had died during Prepare
	}
	return plan, nil
}

// remember adds a container or its handle to the known ones, unless there is no room.
func (i *Isolator) remember(s contract.Spec) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.known.fits(s.Container, s.Principal) {
		return sdk.Errorf(sdk.FailedPrecondition, "%s: its notes on the containers of principal %q would be too large to recover after a restart: "+
			"use shorter IDs and fewer image volumes, or other agents", i.plugin, s.Principal)
	}
	i.known.put(s.Container, s.Principal)
	return nil
}

// Isolate passes the container's first process to the plugin, before the command runs.
func (i *Isolator) Isolate(ctx context.Context, r contract.IsolateRequest) error {
	_, err := i.client.Isolate(ctx, isolatorconv.IsolateRequestToProto(operation(), r))
	return i.wrap(err)
}

// Watch calls emit when a container reaches a limit. It continues across restarts of the plugin, until the container is
// cleaned up or ctx ends.
func (i *Isolator) Watch(ctx context.Context, r contract.WatchRequest, emit func(contract.Limitation) error) error {
	err := plugin.Follow(ctx, func() (done bool, err error) {
		stream, err := i.openWatch(ctx, r)
		if err == nil {
			if done, err = i.limitations(stream, emit); done {
				return true, err
			}
		}
		err = i.wrap(err)
		return err == nil || sdk.CodeOf(err).Final(), err
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// openWatch opens a stream in another goroutine. That takes twice as much stack as waiting for the stream, and the caller would keep the
// larger stack for as long as the container runs.
func (i *Isolator) openWatch(ctx context.Context, r contract.WatchRequest) (stream grpc.ServerStreamingClient[isolatorv1.WatchResponse], err error) {
	var opening sync.WaitGroup
	opening.Go(func() { stream, err = i.client.Watch(ctx, isolatorconv.WatchRequestToProto(r)) })
	opening.Wait()
	return stream, err
}

// limitations emits the messages of one stream. It's done if the stream ends without an error, which means that the
// container was cleaned up, or if emit fails.
func (i *Isolator) limitations(stream grpc.ServerStreamingClient[isolatorv1.WatchResponse], emit func(contract.Limitation) error) (done bool, err error) {
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, err
		}
		limitation, err := isolatorconv.LimitationFromProto(response.GetLimitation())
		if err != nil {
			return true, i.plugin.Bug("invalid limitation: %w", err)
		}
		limitation.Message = display.Excerpt(limitation.Message, maxText)
		if err := emit(limitation); err != nil {
			return true, err
		}
	}
}

// Update changes a container's resources.
func (i *Isolator) Update(ctx context.Context, r contract.UpdateRequest) error {
	_, err := i.client.Update(ctx, isolatorconv.UpdateRequestToProto(operation(), r))
	return i.wrap(err)
}

// Usage returns the resource usage of containers. It doesn't wait for a plugin that is down. If it fails halfway, it
// returns what it has so far and the error.
func (i *Isolator) Usage(ctx context.Context, r contract.UsageRequest) (map[string]contract.Usage, error) {
	out := make(map[string]contract.Usage, len(r.Containers))
	for batch := range slices.Chunk(r.Containers, handshake.MaxBatch) {
		response, err := i.ask.Usage(ctx, isolatorconv.UsageRequestToProto(contract.UsageRequest{Containers: batch}))
		if err != nil {
			return out, i.wrap(err)
		}
		for _, c := range batch {
			if u, ok := response.GetUsages()[c.ID]; ok {
				out[c.ID] = isolatorconv.UsageFromProto(u)
			}
		}
	}
	return out, nil
}

// Cleanup undoes everything that the plugin did for a container.
func (i *Isolator) Cleanup(ctx context.Context, r contract.CleanupRequest) error {
	i.mu.Lock()
	i.known.end(r.Container.ID)
	i.mu.Unlock()
	if i.plugin.Spec().BuiltIn { // it waits for processes that are stuck, and its next process can go on with that
		var release func()
		ctx, release = i.plugin.Pin(ctx)
		defer release()
	}
	if err := i.cleanup(ctx, i.client, r); err != nil && errors.Is(context.Cause(ctx), plugin.ErrReloaded) {
		return sdk.Errorf(sdk.Unavailable, "%s: %w", i.plugin, plugin.ErrReloaded)
	} else if err != nil {
		return err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.known.remove(r.Container.ID)
	return nil
}

func (i *Isolator) cleanup(ctx context.Context, client isolatorv1.IsolatorServiceClient, r contract.CleanupRequest) error {
	_, err := client.Cleanup(ctx, isolatorconv.CleanupRequestToProto(operation(), r))
	err = i.wrap(err)
	if sdk.CodeOf(err) == sdk.NotFound {
		return nil
	}
	return err
}
