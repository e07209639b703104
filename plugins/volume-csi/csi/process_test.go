//go:build linux

package csi

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// A driver that ends is started again, even if it has left a process that keeps its output open.
func TestDriverLeavesChild(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	children := filepath.Join(dir, "children")
	line := `sleep 1000 & echo $! >>` + children + `; touch ${CSI_ENDPOINT#unix://}`
	p := newProcess("test", []string{"/bin/sh", "-c", line}, sdk.Host{DataDir: dir, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() {
		text, _ := os.ReadFile(children)
		for _, child := range strings.Fields(string(text)) {
			if pid, err := strconv.Atoi(child); err != nil || syscall.Kill(pid, syscall.SIGKILL) != nil {
				t.Errorf("no child %q", child)
			}
		}
	})
	for range 2 {
		if err := p.start(); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(20 * time.Second); p.isRunning(); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the driver has ended, but the plugin doesn't notice")
			}
		}
	}
	if text, err := os.ReadFile(children); strings.Count(string(text), "\n") != 2 {
		t.Errorf("the driver wasn't started twice: %q, %v", text, err)
	}
}

// A driver must be able to start and unmount volumes even if nothing can be created in the data folder.
func TestDriverNeedsNoDataFolder(t *testing.T) {
	t.Setenv("PLUGIN_UNIX_SOCKET_DIR", t.TempDir())
	host := sdk.Host{DataDir: filepath.Join(t.TempDir(), "missing"), Logger: slog.New(slog.DiscardHandler)}
	p := newProcess("test", []string{"/bin/sh", "-c", `: >${CSI_ENDPOINT#unix://}`}, host)
	if err := p.start(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(p.socket); err != nil {
		t.Error(err)
	}
}
