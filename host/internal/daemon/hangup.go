package daemon

import (
	"context"
	"os"
	"os/signal"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
)

// hangupSignal returns a channel for SIGHUP. Call it before starting plugins, so that no signal is lost.
func hangupSignal() chan os.Signal {
	hangups := make(chan os.Signal, 1)
	notifyHangup(hangups)
	return hangups
}

// reloadOnHangup reads the configuration again and restarts all plugins on each SIGHUP, until ctx ends. If a new
// process fails, the old process keeps running, and the reason is logged.
func reloadOnHangup(ctx context.Context, hangups chan os.Signal, o Options, h *plugin.Host, dir string, kinds []string) {
	go func() {
		defer signal.Stop(hangups)
		for {
			select {
			case <-ctx.Done():
				return
			case <-hangups:
				admin.ReloadAll(ctx, h, o.Path, dir, kinds, o.Log)
			}
		}
	}()
}
