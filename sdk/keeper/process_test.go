//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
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
