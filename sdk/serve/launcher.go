package serve

import (
	"cmp"
	"context"
	"strings"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// launcherServer serves an isolator that is a Launcher.
type launcherServer struct {
	isolatorv1.UnimplementedLauncherServiceServer
	isolatorv1.UnimplementedRuntimeServiceServer
	isolatorv1.UnimplementedDiscoveryServiceServer
	s *isolatorServer
}

// Launch implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Launch(ctx context.Context, r *isolatorv1.LaunchRequest) (*isolatorv1.LaunchResponse, error) {
	launcher, err := able[isolator.Launcher](l.s)
	if err != nil {
		return nil, err
	}
	request, err := isolatorconv.LaunchRequestFromProto(r)
	if err != nil {
		return nil, sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	return inOrder(ctx, l.s.sequencer, request.Spec.Container.ID, "Launch", r.GetOperationId(), func(ctx context.Context) (*isolatorv1.LaunchResponse, error) {
		pid, err := launcher.Launch(ctx, request)
		if err != nil {
			return nil, err
		}
		response := &isolatorv1.LaunchResponse{Pid: int32(pid)} //nolint:gosec // Linux has none above 2^22
		if stater, ok := launcher.(isolator.Stater); ok && l.s.hasState {
			response.Handle = isolatorconv.HandleToProto(stater.HandleOf(request.Spec.Container.ID))
		}
		return response, nil
	})
}

// Start implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Start(ctx context.Context, r *isolatorv1.StartRequest) (*isolatorv1.StartResponse, error) {
	launcher, err := able[isolator.Launcher](l.s)
	if err != nil {
		return nil, err
	}
	request := isolatorconv.StartRequestFromProto(r)
	return inOrder(ctx, l.s.sequencer, request.Container.ID, "Start", r.GetOperationId(), func(ctx context.Context) (*isolatorv1.StartResponse, error) {
		return &isolatorv1.StartResponse{}, launcher.Start(ctx, request)
	})
}

// Wait implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Wait(r *isolatorv1.WaitRequest, stream grpc.ServerStreamingServer[isolatorv1.WaitResponse]) error {
	launcher, err := able[isolator.Launcher](l.s)
	if err != nil {
		return err
	}
	status, err := launcher.Wait(stream.Context(), isolatorconv.WaitRequestFromProto(r))
	if err != nil {
		return err
	}
	return stream.Send(&isolatorv1.WaitResponse{Status: isolatorconv.ExitStatusToProto(status)})
}

// Signal implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Signal(ctx context.Context, r *isolatorv1.SignalRequest) (*isolatorv1.SignalResponse, error) {
	launcher, err := able[isolator.Launcher](l.s)
	if err != nil {
		return nil, err
	}
	return once(ctx, l.s.operations, "Signal", r.GetOperationId(), func(op *operation) (*isolatorv1.SignalResponse, error) {
		return &isolatorv1.SignalResponse{}, launcher.Signal(op.ctx, isolatorconv.SignalRequestFromProto(r))
	})
}

// Exec implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Exec(ctx context.Context, r *isolatorv1.ExecRequest) (*isolatorv1.ExecResponse, error) {
	execer, err := able[isolator.Execer](l.s)
	if err != nil {
		return nil, err
	}
	return once(ctx, l.s.operations, "Exec", r.GetOperationId(), func(op *operation) (*isolatorv1.ExecResponse, error) {
		status, err := execer.Exec(op.ctx, isolatorconv.ExecRequestFromProto(r))
		if err != nil {
			return nil, err
		}
		return &isolatorv1.ExecResponse{Status: isolatorconv.ExitStatusToProto(status)}, nil
	})
}

// Input implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Input(ctx context.Context, r *isolatorv1.InputRequest) (*isolatorv1.InputResponse, error) {
	attacher, err := able[isolator.Attacher](l.s)
	if err != nil {
		return nil, err
	}
	return once(ctx, l.s.operations, "Input", r.GetOperationId(), func(op *operation) (*isolatorv1.InputResponse, error) {
		return &isolatorv1.InputResponse{}, attacher.Input(op.ctx, isolatorconv.InputRequestFromProto(r))
	})
}

// Resize implements isolatorv1.LauncherServiceServer.
func (l launcherServer) Resize(ctx context.Context, r *isolatorv1.ResizeRequest) (*isolatorv1.ResizeResponse, error) {
	attacher, err := able[isolator.Attacher](l.s)
	if err != nil {
		return nil, err
	}
	return once(ctx, l.s.operations, "Resize", r.GetOperationId(), func(op *operation) (*isolatorv1.ResizeResponse, error) {
		return &isolatorv1.ResizeResponse{}, attacher.Resize(op.ctx, isolatorconv.ResizeRequestFromProto(r))
	})
}

// Enter implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) Enter(r *isolatorv1.EnterRequest, stream grpc.ServerStreamingServer[isolatorv1.EnterResponse]) error {
	enterer, err := able[isolator.Enterer](l.s)
	if err != nil {
		return err
	}
	if err := checkID(r.GetId()); err != nil {
		return sdk.Errorf(sdk.InvalidArgument, "%w", err)
	}
	status, err := enterer.Enter(stream.Context(), isolatorconv.EnterRequestFromProto(r), func(pid int) {
		_ = stream.Send(&isolatorv1.EnterResponse{Pid: int32(pid)}) //nolint:gosec // as in Launch. After an error, the context ends
	})
	if err != nil {
		return err
	}
	return stream.Send(&isolatorv1.EnterResponse{Status: isolatorconv.ExitStatusToProto(status)})
}

// Inspect implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) Inspect(ctx context.Context, r *isolatorv1.InspectRequest) (*isolatorv1.InspectResponse, error) {
	enterer, err := able[isolator.Enterer](l.s)
	if err != nil {
		return nil, err
	}
	found, err := enterer.Inspect(ctx, isolatorconv.InspectRequestFromProto(r))
	found.Unreadable = strings.ToValidUTF8(found.Unreadable, "?")
	return &isolatorv1.InspectResponse{Inspection: isolatorconv.InspectionToProto(found)}, err
}

// Check implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) Check(r *isolatorv1.CheckRequest, stream grpc.ServerStreamingServer[isolatorv1.CheckResponse]) error {
	checker, err := able[isolator.Checker](l.s)
	if err != nil {
		return err
	}
	result, err := checker.Check(stream.Context(), isolatorconv.CheckRequestFromProto(r))
	if err = cmp.Or(stream.Context().Err(), err); err != nil { // an attempt that was interrupted hasn't failed
		return err
	}
	result.Failure = strings.ToValidUTF8(result.Failure, "?")
	return stream.Send(&isolatorv1.CheckResponse{Result: isolatorconv.CheckResultToProto(result)})
}

// State implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) State(ctx context.Context, r *isolatorv1.StateRequest) (*isolatorv1.StateResponse, error) {
	stater, err := able[isolator.Stater](l.s)
	if err != nil {
		return nil, err
	}
	states, err := stater.State(ctx, isolatorconv.StateRequestFromProto(r))
	return &isolatorv1.StateResponse{States: convert.List(states, isolatorconv.StateToProto)}, err
}

// ChangeMount implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) ChangeMount(ctx context.Context, r *isolatorv1.ChangeMountRequest) (*isolatorv1.ChangeMountResponse, error) {
	mounter, err := able[isolator.Mounter](l.s)
	if err != nil {
		return nil, err
	}
	return once(ctx, l.s.operations, "ChangeMount", r.GetOperationId(), func(op *operation) (*isolatorv1.ChangeMountResponse, error) {
		return &isolatorv1.ChangeMountResponse{}, mounter.ChangeMount(op.ctx, isolatorconv.ChangeMountRequestFromProto(r))
	})
}

// ReplaceFiles implements isolatorv1.DiscoveryServiceServer.
func (l launcherServer) ReplaceFiles(ctx context.Context, r *isolatorv1.ReplaceFilesRequest) (*isolatorv1.ReplaceFilesResponse, error) {
	replacer, err := able[isolator.FileReplacer](l.s)
	if err != nil {
		return nil, err
	}
	if len(r.GetFiles()) == 0 { // it's the files that show that the caller may signal the container
		return nil, sdk.Errorf(sdk.InvalidArgument, "there is no file to replace")
	}
	return once(ctx, l.s.operations, "ReplaceFiles", r.GetOperationId(), func(op *operation) (*isolatorv1.ReplaceFilesResponse, error) {
		unhandled, err := replacer.ReplaceFiles(op.ctx, isolatorconv.ReplaceFilesRequestFromProto(r))
		return &isolatorv1.ReplaceFilesResponse{Unhandled: unhandled}, err
	})
}

// OpenNetwork implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) OpenNetwork(ctx context.Context, r *isolatorv1.OpenNetworkRequest) (*isolatorv1.OpenNetworkResponse, error) {
	opener, err := able[isolator.NetworkOpener](l.s)
	if err != nil {
		return nil, err
	}
	return &isolatorv1.OpenNetworkResponse{}, opener.OpenNetwork(ctx, isolatorconv.OpenNetworkRequestFromProto(r))
}

// MapsIDs implements isolatorv1.RuntimeServiceServer.
func (l launcherServer) MapsIDs(ctx context.Context, r *isolatorv1.MapsIDsRequest) (*isolatorv1.MapsIDsResponse, error) {
	mapper, err := able[isolator.IDMapper](l.s)
	if err != nil {
		return nil, err
	}
	maps, err := mapper.MapsIDs(ctx, isolatorconv.MapsIDsRequestFromProto(r))
	return &isolatorv1.MapsIDsResponse{Maps: maps}, err
}
