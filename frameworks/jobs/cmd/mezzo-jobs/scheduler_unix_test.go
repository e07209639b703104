//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// The scheduler keeps working while journald doesn't read. If it waits, this test hangs.
func TestSchedulerDoesntWaitForItsLog(t *testing.T) { //nolint:paralleltest // it replaces os.Stderr
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(ends[1])
	defer func(stderr *os.File) { os.Stderr = stderr }(os.Stderr)
	os.Stderr = os.NewFile(uintptr(ends[0]), "stderr")
	defer os.Stderr.Close()

	startAndStopScheduler(t)
	text := make([]byte, 64<<10)
	n, _, err := syscall.Recvfrom(ends[1], text, syscall.MSG_DONTWAIT)
	if err != nil || !strings.Contains(string(text[:n]), "job scheduler started") {
		t.Fatalf("the socket got %q, error %v", text[:max(n, 0)], err)
	}
	for err == nil { // until it's full
		err = syscall.Sendto(ends[0], text, syscall.MSG_DONTWAIT, nil)
	}
	startAndStopScheduler(t)
}

func startAndStopScheduler(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	config := filepath.Join(dir, "jobs.hcl")
	text := fmt.Sprintf("data_dir = %q\nlisten = \"127.0.0.1:0\"\nmasters = [\"127.0.0.1:1\"]\nteam \"default\" {}\n", filepath.Join(dir, "data"))
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ended, stop := context.WithCancel(t.Context())
	stop()
	root := newScheduler(leader.FromEnvironment(), new(""))
	root.SetArgs([]string{config})
	if err := root.ExecuteContext(ended); err != nil {
		t.Fatal(err)
	}
}
