package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
)

// ValidateOffline checks the plugins' config blocks against the lock file, without the plugins. It can't find errors
// that only a plugin knows about, such as a policy that doesn't compile.
func ValidateOffline(s *config.Settings) (checked int, err error) {
	specs, err := AllSpecs(s)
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

// Lock starts each plugin in a configuration and returns the plugins' descriptions for the lock file. If a
// plugin block has a checksum, the program must match it.
func Lock(ctx context.Context, s *config.Settings) (config.Lock, error) {
	specs, err := AllSpecs(s)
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
