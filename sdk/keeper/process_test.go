//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// readCalls returns how many read calls this process has made.
func readCalls(t *testing.T) (n int) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Fatal("this test needs a kernel that counts calls:", err)
	}
	_, rest, _ := strings.Cut(string(text), "syscr:")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestWaitingDoesntPoll(t *testing.T) { //nolint:paralleltest // it counts the calls of the whole process
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()   //nolint:errcheck // it's killed
	defer cmd.Cancel() //nolint:errcheck // it may have ended
	p, err := processOf(cmd.Process.Pid)
	ctx, stop := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer stop()
	before := readCalls(t)
	if err == nil {
		err = p.ended(ctx)
	}
	if n := readCalls(t) - before; !errors.Is(err, context.DeadlineExceeded) || n > 25 {
		t.Errorf("waiting for a running process made %d read calls, and ended with %v", n, err)
	}
	if err := errors.Join(cmd.Cancel(), p.ended(t.Context())); err != nil {
		t.Error(err)
	}
}

// A traced process stops as it exits, even after SIGKILL.
func TestKillingDoesntPoll(t *testing.T) { //nolint:paralleltest // it counts the calls of the whole process
	runtime.LockOSThread() // this thread is the tracer
	defer runtime.UnlockOSThread()
	pid, err := syscall.ForkExec("/bin/sleep", []string{"sleep", "1000"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true, Ptrace: true}})
	if err != nil {
		t.Fatal(err)
	}
	wait := func() error {
		_, err := syscall.Wait4(pid, nil, 0, nil)
		return err
	}
	if err := errors.Join(wait(), syscall.PtraceSetOptions(pid, syscall.PTRACE_O_TRACEEXIT), syscall.Kill(pid, syscall.SIGKILL), wait()); err != nil {
		t.Fatal(err)
	}
	p, err := processOf(pid)
	ctx, stop := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer stop()
	earlier, _ := os.ReadDir("/proc") // other tests start and end hundreds of processes
	before := readCalls(t)
	p.killSession(ctx, 0)
	n := readCalls(t) - before
	all, _ := os.ReadDir("/proc")
	if once := 2 * max(len(earlier), len(all)); ctx.Err() == nil || n > 2*once {
		t.Errorf("killing made %d read calls, where one look at all processes takes about %d; the context has the error %v", n, once, ctx.Err())
	}
	if err := errors.Join(err, syscall.PtraceDetach(pid), wait()); err != nil {
		t.Error(err)
	}
}

// Another container's process could make the keeper wait for its files in /proc.
func TestKillingLeavesOtherSessionsUnread(t *testing.T) { //nolint:paralleltest // it counts the calls of the whole process
	const others = 20
	for range others {
		cmd := exec.CommandContext(t.Context(), "sleep", "1000")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
	}
	before := readCalls(t)
	process{pid: math.MaxInt32}.killSession(t.Context(), 0)
	if n := readCalls(t) - before; n >= others {
		t.Errorf("killing an empty session made %d read calls", n)
	}
}

// A process looks like a zombie once its first thread has exited, although its other threads keep running.
func TestKillingWithoutFirstThread(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", `import ctypes, os, sys, threading, time
def stay():
    while "zombie" not in open("/proc/self/status").read():
        time.sleep(0.001)
    print(flush=True)
    sys.stdin.read()
    os._exit(0)
threading.Thread(target=stay).start()
ctypes.CDLL(None).pthread_exit(0)`)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, _ := cmd.StdinPipe()
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = output.Read(make([]byte, 1))
	p, err := processOf(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	p.killSession(t.Context(), 0)
	_ = input.Close()
	if err := cmd.Wait(); !strings.Contains(fmt.Sprint(err), "killed") {
		t.Errorf("the process ended with %v, want it killed", err)
	}
}
