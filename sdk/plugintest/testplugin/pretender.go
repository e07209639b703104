package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// pretended lists every ability.
var pretended = []isolator.Ability{
	isolator.CanInput, isolator.CanEnter, isolator.CanCheckCommands, isolator.CanCheckNetworks, isolator.CanTellState, isolator.CanMount,
	isolator.CanOpenNetworks, isolator.CanMapUsers, isolator.CanLimit, isolator.CanNest, isolator.CanGiveGrace, isolator.CanKeepSecrets,
	isolator.CanMountVolumes, isolator.CanRotate, isolator.CanHold, isolator.CanDenyRoot, isolator.CanBePrivileged, isolator.CanProtectRoot,
	isolator.CanShareMachinePID, isolator.CanStoreImages, isolator.CanDiscover, isolator.CanKeepFilesPrivate,
}

// pretender runs commands as plain processes. It declares all abilities, and its calls succeed, but they do nothing.
type pretender struct{ *testLauncher }

func newPretender(mode string) func(context.Context, sdk.Host, Config) (pretender, error) {
	return func(ctx context.Context, h sdk.Host, c Config) (pretender, error) {
		t, err := newLauncher(mode)(ctx, h, c)
		return pretender{t}, err
	}
}

// Launch breaks the rule for secrets on purpose: it writes the request's command to a file in the sandbox.
func (p pretender) Launch(_ context.Context, r isolator.LaunchRequest) (int, error) {
	out, err := os.OpenFile(filepath.Join(r.Spec.Sandbox, "stdout"), os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	defer out.Close()
	cmd := exec.Command(r.Command.Path, append([]string{"-c", untilStarted}, r.Command.Args...)...)
	cmd.Env, cmd.Dir, cmd.Stdout = r.Command.Env, r.Spec.Sandbox, out
	if err := errors.Join(os.WriteFile(filepath.Join(cmd.Dir, "command"), fmt.Append(nil, r.Command), 0o600), cmd.Start()); err != nil {
		return 0, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commands[r.Spec.Container.ID] = cmd
	return cmd.Process.Pid, nil
}

func (p pretender) command(c isolator.Container) *exec.Cmd {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.commands[c.ID]
}

func (p pretender) Start(_ context.Context, r isolator.StartRequest) error {
	return os.WriteFile(filepath.Join(p.command(r.Container).Dir, "started"), nil, 0o600)
}

// Wait waits only for the command's own process, not for its children.
func (p pretender) Wait(_ context.Context, r isolator.WaitRequest) (isolator.ExitStatus, error) {
	cmd := p.command(r.Container)
	if cmd == nil {
		return isolator.ExitStatus{}, sdk.Errorf(sdk.NotFound, "no such container")
	}
	_ = cmd.Wait()
	return isolator.ExitStatus{Code: uint32(cmd.ProcessState.ExitCode()), Known: true}, nil
}

// Signal signals only the command's own process, not its children.
func (p pretender) Signal(_ context.Context, r isolator.SignalRequest) error {
	return p.command(r.Container).Process.Signal(syscall.Signal(r.Signal))
}

// Enter prints nonsense. In "clings" mode, it runs the command and never kills it.
func (p pretender) Enter(_ context.Context, r isolator.EnterRequest, started func(int)) (isolator.ExitStatus, error) {
	out, err := net.Dial("unix", r.Stdout)
	if err != nil {
		return isolator.ExitStatus{}, err
	}
	defer out.Close()
	started(0)
	own := p.command(r.Container)
	cmd := &exec.Cmd{Path: own.Path, Args: []string{"sh", "-c", "echo nonsense"}, Env: own.Env, Dir: own.Dir, Stdout: out}
	if p.mode == "clings" {
		cmd.Args = r.Command.Args
	}
	return isolator.ExitStatus{Known: true}, cmd.Run()
}

func (pretender) Input(context.Context, isolator.InputRequest) error   { return nil }
func (pretender) Resize(context.Context, isolator.ResizeRequest) error { return nil }

func (pretender) Inspect(context.Context, isolator.InspectRequest) (isolator.Inspection, error) {
	return isolator.Inspection{}, nil
}

func (pretender) Check(context.Context, isolator.CheckRequest) (isolator.CheckResult, error) {
	return isolator.CheckResult{}, nil
}

func (pretender) HandleOf(string) isolator.Handle { return isolator.Handle{} }

func (pretender) State(_ context.Context, r isolator.StateRequest) ([]isolator.State, error) {
	return make([]isolator.State, len(r.Containers)), nil
}

func (pretender) Usage(context.Context, isolator.UsageRequest) (map[string]isolator.Usage, error) {
	return map[string]isolator.Usage{}, nil
}

func (pretender) ChangeMount(context.Context, isolator.ChangeMountRequest) error { return nil }
func (pretender) OpenNetwork(context.Context, isolator.OpenNetworkRequest) error { return nil }
func (pretender) MapsIDs(context.Context, isolator.MapsIDsRequest) (bool, error) { return true, nil }

func (pretender) ReplaceFiles(context.Context, isolator.ReplaceFilesRequest) (string, error) {
	return "", nil
}

func (pretender) OpenImages(context.Context, isolator.OpenImagesRequest, func(), func(time.Duration)) error {
	return nil
}

func (pretender) PrepareImage(context.Context, isolator.PrepareImageRequest, func(string)) (isolator.PreparedImage, error) {
	return isolator.PreparedImage{}, nil
}

func (pretender) ReleaseImages(context.Context, isolator.ReleaseImagesRequest) error { return nil }
func (pretender) PruneImages(context.Context, isolator.PruneImagesRequest) error     { return nil }
