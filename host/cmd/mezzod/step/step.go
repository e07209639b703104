// Package step runs the parts of `mezzo cluster upgrade`, `reboot` and `rotate` that happen on a machine. The agent starts a process for
// each step, so that the daemons need none of this code. Any step may be repeated, or killed at any moment.
//
// Only mezzod's commands import the package.
package step

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// Command is the hidden command of mezzod that runs a step.
const Command = "machine-step"

// Func is one step. in is the request's body, which ends early if the connection breaks; ctx ends then, too.
// The result is sent as JSON, and an error's text reaches the command.
type Func func(ctx context.Context, m *machine.Machine, in io.Reader) (any, error)

// JSON returns a step whose input is JSON.
func JSON[In, Out any](f func(context.Context, *machine.Machine, In) (Out, error)) Func {
	return func(ctx context.Context, m *machine.Machine, body io.Reader) (any, error) {
		var in In
		if err := json.NewDecoder(body).Decode(&in); err != nil {
			return nil, fmt.Errorf("decode the step's input: %w", err)
		}
		return f(ctx, m, in)
	}
}

// Run runs one of an action's steps on the machine that has the agent's file. Every action also has the step "restart".
func Run(ctx context.Context, steps map[string]Func, name, agentFile string, in io.Reader, out io.Writer) error {
	run := steps[name]
	if name == "restart" {
		run = JSON(restart)
	}
	if run == nil {
		return fmt.Errorf("this machine's release has no step %q", name)
	}
	m, err := machine.OfAgent(agentFile)
	if err != nil {
		return err
	}
	result, err := run(ctx, m, in)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(result)
}

func restart(ctx context.Context, m *machine.Machine, kinds []string) (any, error) {
	return nil, m.Restart(context.WithoutCancel(ctx), kinds...) // the first restart may end the request
}

// Detach runs another step of an action in a process that outlives the request and the agent. Its output goes to the file at Log.
func Detach(m *machine.Machine, action, name string, in any) error {
	log, err := os.OpenFile(Log(m, action), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600) // an earlier step may still write
	if err != nil {
		return fmt.Errorf("start step %s: %w", name, err)
	}
	defer log.Close()
	cmd := exec.Command(config.Program(m.Programs(), "mezzod"), Command, action, name, m.AgentFile()) //nolint:noctx // nothing ends it
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, machine.Detached()
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start step %s: %w", name, err)
	}
	return errors.Join(json.NewEncoder(input).Encode(in), input.Close(), cmd.Process.Release())
}

// Log returns the path of the file with the result or the error of an action's last detached step.
func Log(m *machine.Machine, action string) string {
	return filepath.Join(m.AgentDir(), action+".log")
}
