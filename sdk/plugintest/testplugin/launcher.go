package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// testLauncher starts containers, contributes resources, and breaks the contract in one way.
type testLauncher struct {
	*testIsolator
	mode string

	mu       sync.Mutex
	commands map[string]*exec.Cmd
}

func newLauncher(mode string) func(context.Context, sdk.Host, Config) (*testLauncher, error) {
	return func(ctx context.Context, h sdk.Host, c Config) (*testLauncher, error) {
		i, err := newIsolator("good")(ctx, h, c)
		return &testLauncher{testIsolator: i, mode: mode, commands: map[string]*exec.Cmd{}}, err
	}
}

// Prepare claims every container.
func (t *testLauncher) Prepare(ctx context.Context, s isolator.Spec) (isolator.Plan, error) {
	plan, err := t.testIsolator.Prepare(ctx, s)
	plan.Claim = true
	return plan, err
}

// Resources contributes four widgets, one of them unhealthy.
func (t *testLauncher) Resources(ctx context.Context, _ isolator.ResourcesRequest, emit func(isolator.Contribution) error) error {
	role, broken := "*", "widgets:1"
	switch t.mode {
	case "nonsense":
		role = "ops"
	case "ghosts":
		broken = "widgets:5"
	}
	all, err := resource.Parse("widgets:4", role)
	if err != nil {
		return err
	}
	unhealthy, err := resource.Parse(broken, role)
	if err != nil {
		return err
	}
	if err := emit(isolator.Contribution{Resources: all, Unhealthy: unhealthy, Message: "a widget is bent"}); err != nil || t.mode == "vanishes" {
		return err
	}
	<-ctx.Done()
	return nil
}

func (t *testLauncher) Launch(_ context.Context, r isolator.LaunchRequest) (int, error) {
	if r.Confinement.NoNewPrivileges && t.mode != "lenient" {
		return 0, sdk.Errorf(sdk.FailedPrecondition, "this plugin confines nothing")
	}
	if t.mode == "wrongpid" {
		return os.Getpid(), nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if cmd := t.commands[r.Spec.Container.ID]; cmd != nil {
		return cmd.Process.Pid, nil
	}
	cmd := exec.Command("/bin/sleep", "1000")
	if t.waits() {
		out, err := os.OpenFile(filepath.Join(r.Spec.Sandbox, "stdout"), os.O_WRONLY, 0)
		if err != nil {
			return 0, err
		}
		defer out.Close()
		cmd = exec.Command("/bin/sh", append([]string{"-c", untilStarted}, r.Spec.Args...)...)
		cmd.Dir, cmd.Stdout = r.Spec.Sandbox, out
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	t.commands[r.Spec.Container.ID] = cmd
	return cmd.Process.Pid, nil
}

// untilStarted is a shell command that runs its arguments after Start.
const untilStarted = `until [ -e started ]; do sleep 0.01; done; exec "$0" "$@"`

// waits reports whether the launcher runs the container's command, and doesn't return from Wait before the call is cancelled.
func (t *testLauncher) waits() bool { return t.mode == "unsignalled" || t.mode == "abandons" }

func (t *testLauncher) Start(_ context.Context, r isolator.StartRequest) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cmd := t.commands[r.Container.ID]; cmd != nil && t.waits() {
		return os.WriteFile(filepath.Join(cmd.Dir, "started"), nil, 0o600)
	}
	return nil
}

// Wait returns exit code 0. In most modes it doesn't wait.
func (t *testLauncher) Wait(ctx context.Context, r isolator.WaitRequest) (isolator.ExitStatus, error) {
	if t.waits() {
		<-ctx.Done()
	}
	if t.mode == "abandons" {
		return isolator.ExitStatus{}, t.Cleanup(context.WithoutCancel(ctx), isolator.CleanupRequest(r))
	}
	return isolator.ExitStatus{Known: true}, nil
}

func (t *testLauncher) Signal(context.Context, isolator.SignalRequest) error { return nil }

func (t *testLauncher) Cleanup(ctx context.Context, r isolator.CleanupRequest) error {
	t.mu.Lock()
	cmd := t.commands[r.Container.ID]
	delete(t.commands, r.Container.ID)
	t.mu.Unlock()
	if cmd != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	return t.testIsolator.Cleanup(ctx, r)
}
