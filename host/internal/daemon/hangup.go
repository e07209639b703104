package daemon

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
)

// hangupSignal returns a channel for SIGHUP. Call it before starting plugins, so that no signal is lost.
func hangupSignal() chan os.Signal {
	hangups := make(chan os.Signal, 1)
	notifyHangup(hangups)
	return hangups
}

// reloadOnHangup reads the configuration again and restarts all plugins on each SIGHUP, until ctx ends. If a new
// process fails, the old one continues, and the reason is logged.
func reloadOnHangup(ctx context.Context, hangups chan os.Signal, o Options, h *plugin.Host, dir string, kinds []string) {
	go func() {
		defer signal.Stop(hangups)
		for {
			select {
			case <-ctx.Done():
				return
			case <-hangups:
				reloadAll(ctx, o, h, dir, kinds)
			}
		}
	}()
}

func reloadAll(ctx context.Context, o Options, h *plugin.Host, dir string, kinds []string) {
	settings, err := config.Load(o.Path)
	if err != nil {
		o.Log.Error("configuration rejected; plugins unchanged", "error", err)
		return
	}
	specs, err := pluginSpecs(settings, dir, kinds...)
	if err != nil {
		o.Log.Error("plugins unchanged", "error", err)
		return
	}
	for _, s := range specs {
		switch err := h.Reload(ctx, s); {
		case errors.Is(err, plugin.ErrNoPlugin):
			o.Log.Error("new plugin not started: restart the daemon to add it", "kind", s.Kind, "plugin", s.Name)
		case err != nil:
			o.Log.Error("plugin not reloaded; its process is unchanged", "kind", s.Kind, "plugin", s.Name, "error", err)
		default:
			o.Log.Info("plugin reloaded", "kind", s.Kind, "plugin", s.Name)
		}
	}
	for _, running := range h.List() {
		if !slices.ContainsFunc(specs, func(s plugin.Spec) bool { return s.Kind == running.Kind && s.Name == running.Name }) {
			o.Log.Warn("plugin is no longer configured: restart the daemon to remove it", "kind", running.Kind, "plugin", running.Name)
		}
	}
}
