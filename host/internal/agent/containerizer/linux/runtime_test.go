//go:build linux

package linux_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/linux"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	pluginisolator "github.com/mezzo-cluster/mezzo/host/internal/plugin/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// agent is a launcher with its own isolator-linux process.
type agent struct {
	*launcher.Launcher
	plugins *plugin.Host
}

// newAgent starts the runtime plugin as a real agent does. The plugin's program is in the same folder as mezzo-init.
func newAgent(c launcher.Config) (*agent, error) {
	sockets, err := os.MkdirTemp(filepath.Dir(c.InitPath), "p") // a short path that's cleaned up even if this process is killed
	if err != nil {
		return nil, err
	}
	a := &agent{plugins: plugin.New(plugin.Options{RuntimeDir: sockets, Logger: c.Logger, PinTimeout: time.Minute})}
	spec := plugin.Spec{
		Kind: kind.Isolator, Name: "linux", BuiltIn: true, Binary: filepath.Join(filepath.Dir(c.InitPath), "isolator-linux"),
		Config: plugin.Values{"init_path": c.InitPath, "runtime_dir": c.RuntimeDir},
	}
	if err := a.plugins.Start(context.Background(), []plugin.Spec{spec}, plugin.Strict); err != nil {
		return nil, err
	}
	own := pluginisolator.New(a.runtime(), slog.New(slog.DiscardHandler))
	c.Runtime = containerizer.IsolatorInstance{Name: spec.Name, Isolator: own, Launcher: own}
	if err = own.Down(); err == nil {
		a.Launcher, err = linux.New(c)
	}
	if err != nil {
		a.plugins.Stop()
		return nil, err
	}
	return a, nil
}

func (a *agent) runtime() *plugin.Plugin { return a.plugins.Of(kind.Isolator)[0] }

// Close also ends the runtime.
func (a *agent) Close() error {
	defer a.plugins.Stop()
	return a.Launcher.Close()
}

// The runtime plugin can't have its own cgroup, because containers would stay in that cgroup and be killed with the plugin.
func TestRuntimeCantHaveCgroup(t *testing.T) {
	t.Parallel()
	sockets, err := os.MkdirTemp(filepath.Dir(initPath), "p")
	if err != nil {
		t.Fatal(err)
	}
	o := plugin.Options{RuntimeDir: sockets, Cgroup: "mezzo-test-" + filepath.Base(sockets), Logger: slog.New(slog.DiscardHandler)}
	h := plugin.New(o)
	defer cgroup.Clear(o.Cgroup)
	defer h.Stop()
	spec := plugin.Spec{Kind: kind.Isolator, Name: "mine", Binary: filepath.Join(filepath.Dir(initPath), "isolator-linux"), Cgroup: &cgroup.Limits{}}
	if err := h.Start(t.Context(), []plugin.Spec{spec}, plugin.Strict); err == nil || !strings.Contains(err.Error(), "can't have a cgroup") {
		t.Errorf("got %v", err)
	}
}
