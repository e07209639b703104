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

// reloadOnHangup rereads the configuration and restarts all plugins on each SIGHUP, until ctx ends. If a plugin's new
// process fails, its old process keeps running, and the failure is logged.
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
