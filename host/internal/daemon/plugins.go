package daemon

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/sdk/logger"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// pluginSpecs returns the plugins of some kinds for the plugin host. dir is the folder with the plugins; if it is
// empty, it is the folder of this program.
func pluginSpecs(s *config.Settings, dir string, kinds ...string) ([]plugin.Spec, error) {
	if dir == "" {
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("find the folder with the plugins: %w; set plugin_dir", err)
		}
		dir = filepath.Dir(self)
	}
	var specs []plugin.Spec
	for _, kind := range kinds {
		for _, p := range s.Of(kind) {
			specs = append(specs, plugin.Spec{
				Kind: p.Kind, Name: p.Name, Binary: p.Path(dir), SHA256: p.SHA256, User: p.User, Group: p.Group,
				Timeout: p.Timeout, Env: p.Env, Drivers: p.DriverNames(), Plain: p.TLS == "off", Cgroup: cgroupLimits(p), Config: p,
			})
		}
	}
	return specs, nil
}

// cgroupLimits returns the limits of a plugin's cgroup, or nil if it has none.
func cgroupLimits(p config.Plugin) *cgroup.Limits {
	if p.Cgroup == nil {
		return nil
	}
	return &cgroup.Limits{CPUs: p.Cgroup.CPUs, Memory: p.Cgroup.Memory, PIDs: p.Cgroup.PIDs}
}

// addPlugins gives the agent's hooks, loggers and secret plugin to its launcher.
func (a *agentDaemon) addPlugins(c *launcher.Config) {
	if len(a.hooks.Chain) > 0 {
		c.Hooks = a.hooks.Chain
	}
	for _, p := range a.plugins.Of(kind.Secret) {
		c.Secrets = plugin.NewSecretResolver(p)
	}
	c.Loggers = map[string]logger.Logger{}
	for _, p := range a.plugins.Of(kind.Logger) {
		c.Loggers[p.Spec().Name] = plugin.NewLogger(p)
	}
}
