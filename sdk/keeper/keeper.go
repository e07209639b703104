//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Runner starts one container. Hold sends it to the holder as JSON, so its exported fields say what to start. The holder calls
// Create, Start and Wait once, in this order, on the same thread.
//
// If a runner also has the method HolderCgroups() []string, it returns the folders of the cgroups that the holder starts in. The
// holder's memory, about 3 MB, then counts toward their limits.
type Runner interface {
	// Create creates the container without running its command, and returns the ID of its first process. That can be the
	// holder, which is the current process.
	Create() (pid int, err error)
	// Start runs the command.
	Start() error
	// Wait returns how the command ended, when no process of the container is left.
	Wait() isolator.ExitStatus
	// Signal sends a signal other than SIGKILL to the command. It can be called at any time after Start.
	Signal(s syscall.Signal)
}

// launched returns the folder of a container and its first process, or an error if Hold hasn't succeeded.
func (k *Keeper) launched(c isolator.Container) (folder, process, error) {
	f, err := k.claimed(c)
	if err != nil {
		return "", process{}, err
	}
	first, err := f.process(firstFile)
	if err != nil {
		err = sdk.Errorf(sdk.NotFound, "container %s was not launched", c.ID)
	}
	return f, first, err
}

// Hold starts a holder, which creates the container and waits for Start before it runs the command. It returns the ID of the
// container's first process. If the container has been created, Hold returns the same ID again.
func (k *Keeper) Hold(ctx context.Context, c isolator.Container, r Runner) (pid int, err error) {
	f, err := k.claimed(c)
	if err != nil {
		return 0, err
	}
	for {
		if first, err := f.process(firstFile); err == nil {
			return first.pid, nil
		}
		// An earlier process of the plugin may have started a holder that is still busy.
		if holder, err := f.process(holderFile); err == nil && holder.alive() {
			if err := f.until(ctx, holder, firstFile); err != nil {
				return 0, err
			}
			continue
		}
		if err := k.launch(ctx, f, r); err != nil && !errors.Is(err, errOther) {
			return 0, err
		}
	}
}

// Start runs the command.
func (k *Keeper) Start(ctx context.Context, r isolator.StartRequest) error {
	f, err := k.claimed(r.Container)
	if err != nil {
		return err
	}
	holder, err := f.process(holderFile)
	if err != nil || !f.has(firstFile) {
		return sdk.Errorf(sdk.FailedPrecondition, "container %s was not launched", r.Container.ID)
	}
	if err := f.letGo(); err != nil {
		return err
	}
	if err := f.until(ctx, holder, startedFile); err != nil {
		return err
	}
	if reason, err := os.ReadFile(f.path(failedFile)); err == nil {
		return sdk.Errorf(sdk.FailedPrecondition, "%s", reason)
	}
	return nil
}

// Wait waits until all processes of the container have ended.
func (k *Keeper) Wait(ctx context.Context, r isolator.WaitRequest) (isolator.ExitStatus, error) {
	f, first, err := k.launched(r.Container)
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	holder, err := f.process(holderFile)
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	for _, p := range []process{holder, first} { // somebody may have killed the holder alone
		if err := p.ended(ctx); err != nil {
			return isolator.ExitStatus{}, err
		}
	}
	k.holderEnded(f)
	return f.status(), nil
}

// Signal sends a signal to the command. SIGKILL ends everything in the container. Other signals go through the holder: Signal waits up to a
// second for it, or returns an error if it has ended. It refuses SIGSTOP and the signals 32 to 34, which the holder can't catch.
func (k *Keeper) Signal(ctx context.Context, r isolator.SignalRequest) error {
	f, first, err := k.launched(r.Container)
	if err != nil {
		return err
	}
	holder, err := f.process(holderFile)
	if err != nil || !holder.alive() && !first.alive() {
		return sdk.Errorf(sdk.NotFound, "container %s isn't running", r.Container.ID)
	}
	switch s := syscall.Signal(r.Signal); s {
	case syscall.SIGKILL:
		return f.kill(ctx)
	case syscall.SIGSTOP, 32, 33, 34: // Go leaves the last three to C libraries
		return sdk.Errorf(sdk.InvalidArgument, "the signal %d can't be passed on to the command", s)
	default:
		if err := f.signal(ctx, holder, s); err != nil {
			return fmt.Errorf("signal the holder of container %s: %w", r.Container.ID, err)
		}
		return nil
	}
}

// Kill kills everything in the container and waits for its end. The container's folder stays until Cleanup.
func (k *Keeper) Kill(ctx context.Context, c isolator.Container) error {
	f, err := k.folder(c)
	if err != nil || !f.has("") {
		return err
	}
	for _, name := range []string{holderFile, firstFile} {
		p, err := f.process(name)
		if err != nil {
			continue
		}
		f.killSession(ctx, p, 0)
		if err := p.ended(ctx); err != nil {
			return fmt.Errorf("end container %s: %w", c.ID, err)
		}
	}
	k.holderEnded(f)
	return nil
}

// Cleanup kills everything in the container and removes its folder.
func (k *Keeper) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	f, err := k.folder(r.Container)
	if err != nil {
		return err
	}
	if err := k.Kill(ctx, r.Container); err != nil {
		return err
	}
	return os.RemoveAll(string(f))
}
