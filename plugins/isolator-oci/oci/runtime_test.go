//go:build linux

package oci

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// A framework can send any number of signals, and the runtime may log something for each.
func TestLogDoesNotGrow(t *testing.T) {
	t.Parallel()
	const words = "no such container\n"
	r := runtime{Path: "/bin/sh", Options: []string{"-c", `printf '` + words + `' >>"$4"; exit 1`, "sh"}, Log: filepath.Join(t.TempDir(), "log")}
	for range 3 {
		if err := r.signal(t.Context(), syscall.SIGTERM); err == nil || !strings.Contains(err.Error(), "kill: no such container") {
			t.Errorf("signal: %v", err)
		}
	}
	if text, err := os.ReadFile(r.Log); string(text) != words {
		t.Errorf("the log has %q, %v", text, err)
	}
}

// A container that answers on the socket itself can't make its holder keep an endless line.
func TestLongAnswerIsNotKept(t *testing.T) {
	t.Parallel()
	socket, err := os.Create(filepath.Join(t.TempDir(), "socket"))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	answer := strings.NewReader(strings.Repeat("x", 1<<20))
	c := &Container{socket: socket, input: bufio.NewReader(answer), started: make(chan struct{})}
	c.conn.Socket = socket
	c.Runtime.Path = "/bin/true"
	if err := c.Start(); err == nil || answer.Len() == 0 {
		t.Errorf("Start returned %v, and left %d bytes unread", err, answer.Len())
	}
}

// A runtime that was killed while creating a container doesn't know about the process that it left behind.
func TestRemoveEndsWhatTheRuntimeLeft(t *testing.T) {
	t.Parallel()
	r := runtime{Path: "/bin/false", Root: t.TempDir(), ID: "left", Cgroup: fmt.Sprint("mezzo-test-left-", os.Getpid())}
	folder := filepath.Join(cgroupTop, "freezer", r.Cgroup)
	if !exists(filepath.Dir(folder)) {
		folder = filepath.Join(cgroupTop, r.Cgroup)
	}
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(folder) //nolint:errcheck // only needed if the test fails
	cmd := exec.CommandContext(t.Context(), "sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()   //nolint:errcheck // it's killed
	defer cmd.Cancel() //nolint:errcheck // it may have ended
	if err := r.move([]string{folder}, cmd.Process.Pid); err != nil {
		t.Fatal(err)
	}
	if err := r.remove(t.Context()); err != nil || exists(folder) {
		t.Errorf("the runtime's cgroup is left: %v", err)
	}
}

// Whenever crun starts, it briefly mounts its own binary on a temporary file. The script acts like a crun that was killed before it could unmount.
func TestRemoveUnmountsWhatTheRuntimeLeft(t *testing.T) {
	t.Parallel()
	const script = `f=${_LIBCONTAINER_STATEDIR:?}/crun.$$ && touch "$f" && mount --bind /bin/sh "$f"`
	r := runtime{Path: "/bin/sh", Options: []string{"-c", script, "sh"}, Root: t.TempDir(), OwnRoot: true, ID: "left", Cgroup: "mezzo-test-none"}
	if err := os.Mkdir(r.state(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := r.signal(t.Context(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := r.remove(t.Context()); err != nil || exists(r.state()) {
		t.Errorf("the runtime's folder is left: %v", err)
	}
}

// The same can happen when the plugin tries a runtime at its start.
func TestTryUnmountsWhatTheRuntimeLeft(t *testing.T) {
	t.Parallel()
	const script = `#!/bin/sh
f=${_LIBCONTAINER_STATEDIR:?}/crun.$$ && touch "$f" && mount --bind /bin/sh "$f"`
	data, program := t.TempDir(), filepath.Join(t.TempDir(), "crun")
	syscall.ForkLock.RLock() // or another test's child could hold the file open, and it couldn't run
	err := os.WriteFile(program, []byte(script), 0o700)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	if err := (Settings{Path: program}).try(t.Context(), data); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(data); len(left) > 0 || err != nil {
		t.Errorf("%v is left: %v", left, err)
	}
}
