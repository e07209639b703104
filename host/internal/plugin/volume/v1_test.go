//go:build unix

package volume

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	contract "github.com/mezzo-cluster/mezzo/sdk/volume"
)

var testPlugin string

func TestMain(m *testing.M) { testbinary.Main(m, &testPlugin) }

// start returns a driver, and the folder where the test plugin keeps the volumes of the agent "agent-1".
func start(t *testing.T, mode string) (*Driver, string) {
	t.Helper()
	data := testbinary.ShortDir(t)
	h := plugin.New(plugin.Options{
		RuntimeDir: filepath.Join(testbinary.ShortDir(t), "run"), DataDir: data, Logger: slog.New(slog.DiscardHandler), StopTimeout: time.Second,
	})
	s := plugin.Spec{Kind: "volume", Name: "test", Binary: testbinary.As(t, testPlugin, "volume", mode)}
	if err := h.Start(t.Context(), []plugin.Spec{s}, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Stop)
	return New(h.Of("volume")[0], slog.New(slog.DiscardHandler)), filepath.Join(data, "volume-test", "volumes", "agent-1")
}

func names(t *testing.T, dir string) string {
	t.Helper()
	found, err := filepath.Glob(dir + "/*")
	if err != nil {
		t.Fatal(err)
	}
	for i := range found {
		found[i] = filepath.Base(found[i])
	}
	return strings.Join(found, " ")
}

// Unused volumes are unmounted when the agent starts and when the plugin restarts.
func TestUnusedVolumesAreUnmounted(t *testing.T) {
	t.Parallel()
	d, dir := start(t, "good")
	for _, name := range []string{"a", "b", "c"} {
		d.instance = "agent-1" // as an earlier agent
		if _, err := d.Mount(t.Context(), contract.MountRequest{Volume: name}); err != nil {
			t.Fatal(err)
		}
	}
	clear(d.used)
	if err := d.Recover(t.Context(), "agent-1", []string{"a", "b"}); err != nil || names(t, dir) != "a b" {
		t.Fatalf("Recover: %v; mounted: %s", err, names(t, dir))
	}
	d.mu.Lock()
	delete(d.used, "b") // as if the plugin had died in Unmount
	d.mu.Unlock()
	before := d.plugin.Status()
	if err := syscall.Kill(before.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	restarted := func() bool {
		s := d.plugin.Status() // only once, or the state could be that of the old process
		return s.State == report.Ready && s.PID != before.PID
	}
	for deadline := time.Now().Add(30 * time.Second); !restarted(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for the plugin to restart")
		}
	}
	if got := names(t, dir); got != "a" {
		t.Errorf("mounted after a restart of the plugin: got %q, want a", got)
	}
	if err := d.Unmount(t.Context(), "a"); err != nil || names(t, dir) != "" {
		t.Errorf("Unmount: %v; mounted: %s", err, names(t, dir))
	}
}

func TestWrongPathIsABug(t *testing.T) {
	t.Parallel()
	d, _ := start(t, "lies")
	if _, err := d.Mount(t.Context(), contract.MountRequest{Volume: "v"}); err == nil || !strings.Contains(err.Error(), `volume "test": the plugin breaks its contract: volume "v": invalid path "somewhere"`) {
		t.Errorf("Mount: got error %v", err)
	}
}

func TestSecretsMustBeText(t *testing.T) {
	t.Parallel()
	d, _ := start(t, "good")
	binary := map[string]string{"key": "\xff"}
	for _, r := range []contract.MountRequest{{Volume: "v", StageSecrets: binary}, {Volume: "v", PublishSecrets: binary}} {
		if _, err := d.Mount(t.Context(), r); err == nil || !strings.Contains(err.Error(), `the secret "key" isn't UTF-8 text`) {
			t.Errorf("Mount: got error %v", err)
		}
	}
}

// Volumes count as used before they are mounted. No matter how many there are, the plugin recovers, and nothing in use is unmounted.
func TestRecoverWithMoreNamesThanFit(t *testing.T) {
	t.Parallel()
	d, dir := start(t, "good")
	d.instance = "agent-1" // as an earlier agent
	longest := strings.Repeat("z", 255)
	used := []string{longest, "short"}
	for _, name := range append(used, "unused") {
		if _, err := d.Mount(t.Context(), contract.MountRequest{Volume: name}); err != nil {
			t.Fatal(err)
		}
	}
	clear(d.used)
	for n := range 70_000 {
		used = append(used, fmt.Sprintf("%0250d", n))
	}
	if err := d.Recover(t.Context(), "agent-1", used); err != nil || names(t, dir) != "short "+longest {
		t.Errorf("Recover: %v; mounted: %s", err, names(t, dir))
	}
}
