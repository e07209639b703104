package isolator

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// Can reports whether the plugin has declared the given ability. If the plugin is down, Can uses what its last process declared.
func (i *Isolator) Can(a contract.Ability) bool {
	d := i.plugin.Description()
	return d != nil && slices.Contains(d.Capabilities, string(a))
}

// Down returns why the plugin isn't running, or nil if it is.
func (i *Isolator) Down() error { return i.plugin.Down() }

// Pin keeps the plugin from being replaced; see plugin.Plugin.Pin.
func (i *Isolator) Pin(ctx context.Context) (_ context.Context, release func()) {
	return i.plugin.Pin(ctx)
}

// HandleOf returns a container's latest handle.
func (i *Isolator) HandleOf(id string) contract.Handle {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.known.byID[id].Handle
}

// State returns the states of containers. It doesn't wait for a plugin that is down.
func (i *Isolator) State(ctx context.Context, r contract.StateRequest) (states []contract.State, _ error) {
	for batch := range slices.Chunk(r.Containers, handshake.MaxBatch) {
		response, err := i.atOnce().State(ctx, isolatorconv.StateRequestToProto(contract.StateRequest{Containers: batch}))
		if err != nil {
			return nil, i.plugin.Wrap(err)
		}
		if n := len(response.GetStates()); n != len(batch) {
			return nil, i.plugin.Bug("it returns %d states for %d containers", n, len(batch))
		}
		states = append(states, convert.List(response.GetStates(), isolatorconv.StateFromProto)...)
	}
	return states, nil
}

// atOnce returns a client that fails fast: it neither waits for the plugin nor retries.
func (i *Isolator) atOnce() isolatorv1.RuntimeServiceClient {
	return isolatorv1.NewRuntimeServiceClient(i.plugin.Conn())
}

// Enter runs a command in a container. If the plugin's process ends, so does the command.
func (i *Isolator) Enter(ctx context.Context, r contract.EnterRequest, started func(pid int)) (contract.ExitStatus, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := i.runtime.Enter(ctx, isolatorconv.EnterRequestToProto(r))
	var response *isolatorv1.EnterResponse
	if err == nil {
		response, err = stream.Recv()
	}
	if err == nil && response.GetStatus() == nil {
		started(int(response.GetPid()))
		response, err = stream.Recv()
	}
	return isolatorconv.ExitStatusFromProto(response.GetStatus()), i.wrapStream("Enter", err)
}

// wrapStream wraps an error from receiving on a stream. It treats io.EOF as a bug in the plugin, because a message was expected.
func (i *Isolator) wrapStream(method string, err error) error {
	if errors.Is(err, io.EOF) {
		return i.plugin.Bug("%s ended without a result", method)
	}
	return i.plugin.Wrap(err)
}

// Inspect returns a running container's /etc/passwd and /etc/group, and the agent's own data (Memo) from the launch request.
func (i *Isolator) Inspect(ctx context.Context, r contract.InspectRequest) (contract.Inspection, error) {
	response, err := i.runtime.Inspect(ctx, isolatorconv.InspectRequestToProto(r))
	return isolatorconv.InspectionFromProto(response.GetInspection()), i.plugin.Wrap(err)
}

// Check runs a check once. It doesn't wait for a plugin that is down.
func (i *Isolator) Check(ctx context.Context, r contract.CheckRequest) (contract.CheckResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := i.atOnce().Check(ctx, isolatorconv.CheckRequestToProto(r))
	var response *isolatorv1.CheckResponse
	if err == nil {
		response, err = stream.Recv()
	}
	result := isolatorconv.CheckResultFromProto(response.GetResult())
	result.Failure = display.Excerpt(result.Failure, maxText)
	return result, i.wrapStream("Check", err)
}

// ChangeMount changes the mounts of a running container.
func (i *Isolator) ChangeMount(ctx context.Context, r contract.ChangeMountRequest) error {
	_, err := i.runtime.ChangeMount(ctx, isolatorconv.ChangeMountRequestToProto(operation(), r))
	return i.plugin.Wrap(err)
}

// ReplaceFiles replaces files in a running container's secret volumes, and then signals the container.
func (i *Isolator) ReplaceFiles(ctx context.Context, r contract.ReplaceFilesRequest) (unhandled string, err error) {
	discovery := isolatorv1.NewDiscoveryServiceClient(i.plugin.WaitingConn())
	response, err := discovery.ReplaceFiles(ctx, isolatorconv.ReplaceFilesRequestToProto(operation(), r))
	return display.Excerpt(response.GetUnhandled(), maxText), i.plugin.Wrap(err)
}

// OpenNetwork changes the settings of a container's network.
func (i *Isolator) OpenNetwork(ctx context.Context, r contract.OpenNetworkRequest) error {
	_, err := i.runtime.OpenNetwork(ctx, isolatorconv.OpenNetworkRequestToProto(r))
	return i.plugin.Wrap(err)
}

// MapsIDs reports whether a folder can have an ID-mapped mount.
func (i *Isolator) MapsIDs(ctx context.Context, r contract.MapsIDsRequest) (bool, error) {
	response, err := i.runtime.MapsIDs(ctx, isolatorconv.MapsIDsRequestToProto(r))
	return response.GetMaps(), i.plugin.Wrap(err)
}
