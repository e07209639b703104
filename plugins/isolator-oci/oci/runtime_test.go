//go:build linux

package oci

import (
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
