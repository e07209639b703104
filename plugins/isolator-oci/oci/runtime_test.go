//go:build linux

package oci

import (
	"bufio"
	"os"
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
	c := &Container{socket: socket, input: bufio.NewReader(answer)}
	c.Runtime.Path = "/bin/true"
	if err := c.Start(); err == nil || answer.Len() == 0 {
		t.Errorf("Start returned %v, and left %d bytes unread", err, answer.Len())
	}
}
