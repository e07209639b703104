package launcher

import (
	"os/exec"
	"syscall"
	"testing"
)

// The commands of task groups get their signals without a mezzo-init. If they didn't take turns, thousands would exit at the same moment.
func TestSignalsToGuestsTakeTurns(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	command, err := openProcess(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	defer command.close()
	l := &Launcher{ctx: t.Context()}
	guest := &guestProcess{launcher: l, c: l.newContainer("c", record{Principal: "mallory"}), command: command}

	var leave func()
	for range signalsAtOnce {
		if leave, err = l.signaling.lines.Take(t.Context(), "mallory", signalsAtOnce); err != nil {
			t.Fatal(err)
		}
	}
	if err := guest.signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	// If SIGTERM was already sent, the process ends with that instead of SIGUSR1.
	if err := cmd.Process.Signal(syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGUSR1 {
		t.Errorf("the command got its signal without a turn: %v", err)
	}
	leave()
	l.group.Wait()
}
