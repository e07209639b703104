package reboot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/step"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// Steps returns the steps that a reboot runs on a machine.
func Steps() map[string]step.Func {
	return map[string]step.Func{"boot": step.JSON(bootStep), "needed": step.JSON(neededStep), "reboot": step.JSON(rebootStep)}
}

// inspect returns the command that reboots the machine, and the present boot.
func inspect(m *machine.Machine) (command []string, boot rollout.Boot, _ error) {
	settings, err := config.Load(m.AgentFile())
	if err != nil {
		return nil, boot, err
	}
	switch boot.Kernel, err = proc.BootID(); {
	case err != nil:
		return nil, boot, err
	case len(settings.Agent.RebootCommand) > 0:
		started, err := proc.StartTime(os.Getppid())
		boot.Command, boot.Agent = fmt.Sprint(settings.Agent.RebootCommand), fmt.Sprint(os.Getppid(), started)
		return settings.Agent.RebootCommand, boot, err
	case !m.Installed():
		return nil, boot, errors.New("a machine with --dir needs the agent's setting reboot_command")
	}
	_, err = exec.LookPath("systemctl")
	return []string{"systemctl", "reboot"}, boot, err
}

func bootStep(_ context.Context, m *machine.Machine, _ struct{}) (rollout.Boot, error) {
	_, boot, err := inspect(m)
	return boot, err
}

// neededStep reports whether the system asks for a reboot.
func neededStep(ctx context.Context, _ *machine.Machine, _ struct{}) (bool, error) {
	if _, err := os.Stat("/run/reboot-required"); err == nil {
		return true, nil
	}
	if _, err := os.Stat("/etc/dnf"); err != nil {
		return false, nil //nolint:nilerr // only systems with dnf have another way to ask
	}
	out, err := exec.CommandContext(ctx, "needs-restarting", "-r").CombinedOutput()
	if exit, exited := errors.AsType[*exec.ExitError](err); exited && exit.ExitCode() == 1 {
		return true, nil
	} else if err != nil {
		return false, fmt.Errorf("run needs-restarting, from the package dnf-utils: %w: %s", err, bytes.TrimSpace(out))
	}
	return false, nil
}

// rebootStep ends a boot. The reboot may cut off the response, so a repeated request must not end the next boot, too.
func rebootStep(_ context.Context, m *machine.Machine, ending rollout.Boot) (any, error) {
	command, boot, err := inspect(m)
	if err != nil || boot != ending {
		return nil, err
	}
	cmd := exec.Command(command[0], command[1:]...) //nolint:noctx // it goes on when the agent stops
	cmd.SysProcAttr, cmd.WaitDelay = machine.Detached(), time.Second
	if out, err := cmd.CombinedOutput(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return nil, fmt.Errorf("run %s: %w: %s", command[0], err, bytes.TrimSpace(out))
	}
	return nil, nil
}
