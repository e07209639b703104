//go:build linux

package keeper

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A tenant can ask for any signal. None may stop or kill the holder, which has to report the container's end.
func TestHolderSurvivesSignals(t *testing.T) {
	t.Parallel()
	k, dir := holding(t, t.TempDir(), `trap "" $(seq 8) $(seq 10 18) $(seq 20 31) $(seq 34 64); touch ready; exec sleep 1000`)
	if err := k.Start(t.Context(), isolator.StartRequest{Container: container}); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the command is ready", func() bool {
		_, err := os.Stat(filepath.Join(dir, "ready"))
		return err == nil
	})
	for s := 1; s <= 64; s++ {
		if s == int(syscall.SIGKILL) {
			continue
		}
		err := k.Signal(t.Context(), isolator.SignalRequest{Container: container, Signal: s})
		if refused := s == int(syscall.SIGSTOP) || s >= 32 && s <= 34; refused != (err != nil) || refused && sdk.CodeOf(err) != sdk.InvalidArgument {
			t.Fatalf("signal %d: %v", s, err)
		}
	}
	if err := k.Signal(t.Context(), isolator.SignalRequest{Container: container, Signal: int(syscall.SIGKILL)}); err != nil {
		t.Fatal(err)
	}
	got, err := k.Wait(t.Context(), isolator.WaitRequest{Container: container})
	if want := (isolator.ExitStatus{Signal: 9, Known: true}); err != nil || got != want {
		t.Errorf("Wait returns %+v, %v, want %+v", got, err, want)
	}
}

// The agent limits how many calls of Signal are in progress. That only limits the holders' work if Signal waits for it.
func TestSignalWaitsForHolder(t *testing.T) {
	t.Parallel()
	passed := filepath.Join(t.TempDir(), "passed")
	k, _ := holding(t, t.TempDir(), "exec sleep 1000", func(r *runner) { r.SlowSignals = passed })
	if err := k.Start(t.Context(), isolator.StartRequest{Container: container}); err != nil {
		t.Fatal(err)
	}
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGUSR1} {
		began := time.Now()
		err := k.Signal(t.Context(), isolator.SignalRequest{Container: container, Signal: int(s)})
		gaveUp := time.Since(began) >= signalWait // as it should on a very slow machine
		if got, _ := os.ReadFile(passed); err != nil || string(got) != s.String() && !gaveUp {
			t.Errorf("Signal returns %v for %q when the holder has passed on %q", err, s, got)
		}
	}
}

// The holder has its command's limits. If it wrote too much, it would get SIGXFSZ and pass that on.
func TestSignalsFitFileSizeLimit(t *testing.T) {
	t.Parallel()
	const limit = 80
	k, _ := holding(t, t.TempDir(), "exec sleep 1000", func(r *runner) {
		r.Rlimits = []isolator.Rlimit{{Type: "RLIMIT_FSIZE", Soft: limit, Hard: limit}, {Type: "RLIMIT_CORE"}}
	})
	if err := k.Start(t.Context(), isolator.StartRequest{Container: container}); err != nil {
		t.Fatal(err)
	}
	for _, s := range append(slices.Repeat([]syscall.Signal{syscall.SIGWINCH}, limit+1), syscall.SIGKILL) {
		if err := k.Signal(t.Context(), isolator.SignalRequest{Container: container, Signal: int(s)}); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := k.Wait(t.Context(), isolator.WaitRequest{Container: container}); err != nil || got.Signal != int(syscall.SIGKILL) {
		t.Errorf("Wait returns %+v, %v", got, err)
	}
}

// A holder doesn't stay a zombie, even if nobody calls Wait.
func TestHolderIsReaped(t *testing.T) {
	t.Parallel()
	k, _ := holding(t, t.TempDir(), "true")
	_, holder, err := k.launched(container)
	if err := errors.Join(err, k.Cleanup(t.Context(), isolator.CleanupRequest{Container: container})); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the holder is gone", func() bool {
		now, _ := processOf(holder.pid)
		return now != holder
	})
}

// waitUntil polls a condition that depends on another process, and fails the test after a minute.
func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// echoing starts a shell command in a new session. The command must leave cat running, with descriptor 3 as its input. answers
// reports whether cat still answers.
func echoing(t *testing.T, line string) (cmd *exec.Cmd, answers func() bool) {
	t.Helper()
	theirs, input, _ := os.Pipe()
	output, theirOutput, _ := os.Pipe()
	cmd = exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.ExtraFiles, cmd.Stdout, cmd.SysProcAttr = []*os.File{theirs}, theirOutput, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = theirs.Close(), theirOutput.Close()
	t.Cleanup(func() {
		_ = input.Close()
		_, _ = io.Copy(io.Discard, output) // until cat has exited
		_, _ = output.Close(), cmd.Wait()
	})
	return cmd, func() bool {
		_, _ = input.WriteString("x")
		_, err := output.Read(make([]byte, 1))
		return err == nil
	}
}

// A container can outlive its holder for any length of time, and its clean-up can be late. Meanwhile, the kernel gives their IDs to other processes.
func TestReusedIDsAreLeftAlone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		file, status string // which process has ended, and what the holder has recorded
		daemon       bool   // the other process has exited, but its session remains
	}{
		"a process has the holder's ID":        {holderFile, noStatus, false},
		"a session has the holder's ID":        {holderFile, noStatus, true},
		"a session has the first process's ID": {firstFile, "0 0 true", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other, answers := echoing(t, map[bool]string{false: "exec cat <&3", true: "cat <&3 &"}[c.daemon])
			if c.daemon {
				_ = other.Wait()
			}
			own, ownAnswers := echoing(t, "exec cat <&3")
			k := New(t.TempDir())
			f, _ := k.folder(container)
			running, _ := processOf(own.Process.Pid)
			files := map[string]string{holderFile: running.String(), firstFile: running.String(), statusFile: c.status}
			files[c.file] = fmt.Sprintln(other.Process.Pid, 1)
			_ = k.Claim(container)
			for name, text := range files {
				if err := f.write(name, text); err != nil {
					t.Fatal(err)
				}
			}
			for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
				_ = k.Signal(t.Context(), isolator.SignalRequest{Container: container, Signal: int(s)})
			}
			if err := k.Cleanup(t.Context(), isolator.CleanupRequest{Container: container}); err != nil || ownAnswers() {
				t.Errorf("the container wasn't cleaned up: %v", err)
			}
			if !answers() {
				t.Error("the other process was killed")
			}
		})
	}
}

// After a reboot, a process can have both the ID and the start time of a holder, and any session can have its ID.
func TestEarlierBootIsLeftAlone(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{"process": "exec cat <&3", "session": "cat <&3 &"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			other, answers := echoing(t, line)
			same, _ := processOf(other.Process.Pid)
			if name == "session" {
				_ = other.Wait()
			}
			k := New(t.TempDir())
			f, _ := k.folder(container)
			text := fmt.Sprintln(same.pid, same.started, "an-earlier-boot")
			if err := errors.Join(k.Claim(container), f.write(holderFile, text), f.write(firstFile, text), f.write(statusFile, noStatus)); err != nil {
				t.Fatal(err)
			}
			if err := k.Signal(t.Context(), isolator.SignalRequest{Container: container, Signal: int(syscall.SIGTERM)}); sdk.CodeOf(err) != sdk.NotFound {
				t.Errorf("Signal returns %v", err)
			}
			if err := k.Cleanup(t.Context(), isolator.CleanupRequest{Container: container}); err != nil {
				t.Error(err)
			}
			if !answers() {
				t.Error("the other process was killed")
			}
		})
	}
}

// If a holder is killed, Cleanup kills its command. A holder of an earlier release hasn't recorded the boot ID.
func TestCommandOfKilledHolder(t *testing.T) {
	t.Parallel()
	for _, earlierRelease := range []bool{false, true} {
		own, answers := echoing(t, "cat <&3 &")
		holder, _ := processOf(own.Process.Pid)
		_ = own.Wait()
		text := holder.String()
		if len(strings.Fields(text)) != 3 {
			t.Errorf("%q has no boot ID", text)
		}
		if earlierRelease {
			text = fmt.Sprintln(holder.pid, holder.started)
		}
		k := New(t.TempDir())
		f, _ := k.folder(container)
		err := errors.Join(k.Claim(container), f.write(holderFile, text), f.write(firstFile, text), f.write(statusFile, noStatus),
			k.Cleanup(t.Context(), isolator.CleanupRequest{Container: container}))
		if err != nil || answers() {
			t.Errorf("with the holder %q, the command wasn't killed: %v", text, err)
		}
	}
}

// A task's leftovers can keep the holder running long after the command has ended. By then, another process group can have the command's ID.
func TestEndedCommandGetsNoSignals(t *testing.T) {
	t.Parallel()
	c := &Command{cmd: exec.CommandContext(t.Context(), "true")}
	if err := c.cmd.Run(); err != nil {
		t.Fatal(err)
	}
	other, answers := echoing(t, "exec cat <&3")
	c.cmd.Process.Pid = other.Process.Pid
	if c.Signal(syscall.SIGTERM); !answers() {
		t.Error("the other process was killed")
	}
}
