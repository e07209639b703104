// Package admin connects the plugin host to the configuration and to operators: it turns plugin blocks into specs, locks and reloads
// plugins, and serves their status and metrics. It imports host/internal/config and host/internal/api/endpoint, so that package plugin needn't.
package admin

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/cgroup"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// Specs returns the specs of the configured plugins of the given kinds. dir is the plugins' folder, and defaults to this program's folder.
func Specs(s *config.Settings, dir string, kinds ...string) ([]plugin.Spec, error) {
	dir, err := orOwnFolder(dir)
	if err != nil {
		return nil, err
	}
	var specs []plugin.Spec
	for _, kind := range kinds {
		for _, p := range s.Of(kind) {
			spec := plugin.Spec{
				Kind: p.Kind, Name: p.Name, Binary: p.Path(dir), SHA256: p.SHA256, User: p.User, Group: p.Group,
				Timeout: p.Timeout, Env: p.Env, Drivers: p.DriverNames(), Plain: p.TLS == "off", Cgroup: cgroupLimits(p), Config: p,
			}
			if err := setSource(&spec, s, p); err != nil {
				return nil, err
			}
			specs = append(specs, spec)
		}
	}
	return specs, nil
}

// setSource sets a spec's source, if the plugin has one. It adds the daemons' download caches to the source, so that commands such as
// `mezzo config validate` can use programs that a daemon has already downloaded.
func setSource(spec *plugin.Spec, s *config.Settings, p config.Plugin) (err error) {
	if spec.Source, err = s.SourceOf(p); spec.Source == nil {
		return err
	}
	spec.Binary, spec.Version = "", p.Version
	if s.Master != nil {
		spec.Source.Caches = append(spec.Source.Caches, plugin.Cache(filepath.Join(s.Master.DataDir, "plugins")))
	}
	if s.Agent != nil {
		spec.Source.Caches = append(spec.Source.Caches, plugin.Cache(filepath.Join(s.Agent.WorkDir, "plugins")))
	}
	return nil
}

func cgroupLimits(p config.Plugin) *cgroup.Limits {
	if p.Cgroup == nil {
		return nil
	}
	return &cgroup.Limits{CPUs: p.Cgroup.CPUs, Memory: p.Cgroup.Memory, PIDs: p.Cgroup.PIDs}
}

// AllSpecs returns all plugins in a configuration.
func AllSpecs(s *config.Settings) ([]plugin.Spec, error) {
	return Specs(s, pluginDir(s), kind.Names()...)
}

// PluginDir returns the folder with the programs of a configuration's plugins.
func PluginDir(s *config.Settings) (string, error) { return orOwnFolder(pluginDir(s)) }

func pluginDir(s *config.Settings) string {
	switch {
	case s.Master != nil:
		return s.Master.PluginDir
	case s.Agent != nil:
		return s.Agent.PluginDir
	}
	return ""
}

func orOwnFolder(dir string) (string, error) {
	if dir != "" {
		return dir, nil
	}
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the folder with the plugins: %w; set plugin_dir", err)
	}
	return filepath.Dir(self), nil
}
