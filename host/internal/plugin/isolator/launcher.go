package isolator

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"runtime"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
)

// onceID returns the operation ID of a call that is made only once per container. It stays the same when the agent or
// the plugin restarts. The built-in runtime needs that for neither call, and its containers can have the IDs of former ones.
func (i *Isolator) onceID(method, container string) string {
	if i.plugin.Spec().BuiltIn {
		return operation()
	}
	sum := sha256.Sum256([]byte(container))
	return method + "-" + hex.EncodeToString(sum[:])
}

// Launch creates a container and holds its command back until Start. It returns the pid of the container's first
// process, or 0 if that process isn't on this machine.
func (i *Isolator) Launch(ctx context.Context, r contract.LaunchRequest) (int, error) {
	id := r.Spec.Container.ID
	if err := i.remember(r.Spec); err != nil { // the built-in runtime gets no Prepare
		return 0, err
	}
	response, err := i.launcher.Launch(ctx, isolatorconv.LaunchRequestToProto(i.onceID("launch", id), r))
	if err != nil {
		return 0, i.plugin.Wrap(err)
	}
	pid := response.GetPid()
	// A wrong pid would put the agent or the plugin itself into the container's cgroups.
	const largest = 1 << 22 // the highest pid on Linux
	if pid < 0 || pid == 1 || pid > largest && runtime.GOOS != "windows" || int(pid) == os.Getpid() || int(pid) == i.plugin.PID() {
		return 0, i.plugin.Bug("it says that the first process of container %s is %d", id, pid)
	}
	if h := response.GetHandle(); h != nil {
		if len(h.GetData()) > handshake.MaxHandle {
			return 0, i.plugin.Bug("the handle of container %s has %d bytes, more than %d", id, len(h.GetData()), handshake.MaxHandle)
		}
		r.Spec.Container.Handle = isolatorconv.HandleFromProto(h)
		err = i.remember(r.Spec)
	}
	return int(pid), err
}

// Start lets a container's command run.
func (i *Isolator) Start(ctx context.Context, r contract.StartRequest) error {
	_, err := i.launcher.Start(ctx, isolatorconv.StartRequestToProto(i.onceID("start", r.Container.ID), r))
	return i.plugin.Wrap(err)
}

// Signal sends a signal to a container's first process.
func (i *Isolator) Signal(ctx context.Context, r contract.SignalRequest) error {
	_, err := i.launcher.Signal(ctx, isolatorconv.SignalRequestToProto(operation(), r))
	return i.plugin.Wrap(err)
}

// Wait waits for a container to end and returns its exit status. If the plugin ends or is replaced meanwhile, it
// returns sdk.Unavailable and must be called again.
func (i *Isolator) Wait(ctx context.Context, r contract.WaitRequest) (contract.ExitStatus, error) {
	var none contract.ExitStatus
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := i.launcher.Wait(ctx, isolatorconv.WaitRequestToProto(r))
	if err != nil {
		return none, i.plugin.Wrap(err)
	}
	response, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return none, i.plugin.Bug("Wait for container %s ended without a status", r.Container.ID)
	}
	if err != nil {
		return none, i.plugin.Wrap(err)
	}
	status := isolatorconv.ExitStatusFromProto(response.GetStatus())
	const signals = 64
	if s := status; s.Known && (s.Signal < 0 || s.Signal > signals || s.Code != 0 && s.Signal != 0) {
		return none, i.plugin.Bug("it says that container %s ended with code %d and signal %d", r.Container.ID, s.Code, s.Signal)
	}
	return status, nil
}

// Exec runs a command in a container and returns when it has ended.
func (i *Isolator) Exec(ctx context.Context, r contract.ExecRequest) (contract.ExitStatus, error) {
	response, err := i.launcher.Exec(ctx, isolatorconv.ExecRequestToProto(operation(), r))
	return isolatorconv.ExitStatusFromProto(response.GetStatus()), i.plugin.Wrap(err)
}

// Input writes to a command's input, for as long as that takes. If the plugin is killed meanwhile, data can arrive twice. If the command
// doesn't read, a reload fails the call: nobody knows how much has arrived, so it can't be repeated.
func (i *Isolator) Input(ctx context.Context, r contract.InputRequest) error {
	ctx, release := i.plugin.Pin(ctx)
	defer release()
	_, err := i.launcher.Input(ctx, isolatorconv.InputRequestToProto(operation(), r))
	if err != nil && errors.Is(context.Cause(ctx), plugin.ErrReloaded) {
		return sdk.Errorf(sdk.FailedPrecondition, "%s: %w; the command may have got only a part of the input", i.plugin, plugin.ErrReloaded)
	}
	return i.plugin.Wrap(err)
}

// Resize changes the size of a command's terminal.
func (i *Isolator) Resize(ctx context.Context, r contract.ResizeRequest) error {
	_, err := i.launcher.Resize(ctx, isolatorconv.ResizeRequestToProto(operation(), r))
	return i.plugin.Wrap(err)
}

// Bug counts an answer that breaks the contract, and returns an error that says so.
func (i *Isolator) Bug(format string, args ...any) error { return i.plugin.Bug(format, args...) }
