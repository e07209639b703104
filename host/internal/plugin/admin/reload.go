package admin

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
)

// ReloadAll reads the configuration at path, and restarts the plugins of the given kinds with it. It logs each plugin's result.
func ReloadAll(ctx context.Context, h *plugin.Host, path, dir string, kinds []string, log *slog.Logger) {
	settings, err := config.Load(path)
	if err != nil {
		log.Error("configuration rejected; plugins unchanged", "error", err)
		return
	}
	specs, err := Specs(settings, dir, kinds...)
	if err != nil {
		log.Error("plugins unchanged", "error", err)
		return
	}
	specs = append(specs, h.BuiltIn(kinds...)...)
	for _, s := range specs {
		switch err := h.Reload(ctx, s); {
		case errors.Is(err, plugin.ErrNoPlugin):
			log.Error("new plugin not started: restart the daemon to add it", "kind", s.Kind, "plugin", s.Name)
		case err != nil:
			log.Error("plugin not reloaded; its process is unchanged", "kind", s.Kind, "plugin", s.Name, "error", err)
		default:
			log.Info("plugin reloaded", "kind", s.Kind, "plugin", s.Name)
		}
	}
	for _, running := range h.List() {
		if !slices.ContainsFunc(specs, func(s plugin.Spec) bool { return s.Kind == running.Kind && s.Name == running.Name }) {
			log.Warn("plugin is no longer configured: restart the daemon to remove it", "kind", running.Kind, "plugin", running.Name)
		}
	}
}
