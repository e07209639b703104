package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/tlsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// PluginSpecs returns all plugins in a configuration.
func PluginSpecs(s *config.Settings) ([]plugin.Spec, error) {
	dir := ""
	switch {
	case s.Master != nil:
		dir = s.Master.PluginDir
	case s.Agent != nil:
		dir = s.Agent.PluginDir
	}
	return pluginSpecs(s, dir, kind.Names()...)
}

// Validate checks the files that a configuration refers to. It also starts each plugin to check the plugin's config
// block. checked is the number of plugins. As in the daemons, plugins need a checksum, unless the configuration has a
// master and an agent.
func Validate(ctx context.Context, s *config.Settings) (warnings []string, checked int, err error) {
	specs, err := PluginSpecs(s)
	if err != nil {
		return nil, 0, err
	}
	local := s.Master != nil && s.Agent != nil
	warnings, err = plugin.Check(ctx, plugin.Options{RequireChecksum: !local}, specs)
	errs := []error{err}
	check := func(b secured) {
		more, wrong := b.check()
		errs = append(errs, wrong...)
		for _, w := range more {
			warnings = append(warnings, w.Error())
		}
	}
	if s.Master != nil {
		check(securedMaster(s.Master))
		_, keyErr := RegistryOptions(s.Master, nil)
		_, joinErr := tlsconfig.JoinAuthority(s.Master)
		errs = append(errs, keyErr, joinErr)
	}
	if s.Agent != nil {
		check(securedAgent(s.Agent))
		if s.Agent.TLS.Joined() {
			errs = append(errs, transport.Joiner(s.Agent, nil).Check())
		}
	}
	return warnings, len(specs), errors.Join(errs...)
}

// ValidateOffline checks the plugins' config blocks against the lock file, without the plugins. It can't find errors
// that only a plugin knows about, such as a policy that doesn't compile.
func ValidateOffline(s *config.Settings) (checked int, err error) {
	specs, err := PluginSpecs(s)
	if err != nil {
		return 0, err
	}
	var errs []error
	for _, spec := range specs {
		locked, err := s.Locked(spec.Kind, spec.Name)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", spec, err))
			continue
		}
		errs = append(errs, plugin.CheckOffline(spec, plugin.Description{
			Name: locked.Name, Version: locked.Version, Kinds: []string{spec.Kind}, Services: locked.Services,
			Capabilities: locked.Capabilities, Schema: locked.Schema, SHA256: locked.SHA256,
		}))
	}
	return len(specs), errors.Join(errs...)
}

// LockPlugins starts each plugin in a configuration and returns the plugins' descriptions for the lock file. If a
// plugin block has a checksum, the program must match it.
func LockPlugins(ctx context.Context, s *config.Settings) (config.Lock, error) {
	specs, err := PluginSpecs(s)
	if err != nil {
		return config.Lock{}, err
	}
	lock := config.Lock{Plugins: map[string]config.Locked{}}
	for _, spec := range specs {
		d, err := plugin.Inspect(ctx, plugin.Options{}, spec)
		if err == nil {
			_, err = spec.Service(*d)
		}
		if err == nil {
			err = config.CheckSchema(d.Schema)
		}
		if err != nil {
			return lock, fmt.Errorf("%s: %w", spec, err)
		}
		lock.Plugins[config.LockKey(spec.Kind, spec.Name)] = config.Locked{
			SHA256: d.SHA256, Name: d.Name, Version: d.Version, Services: d.Services, Capabilities: d.Capabilities, Schema: d.Schema,
		}
	}
	return lock, nil
}
