package cli

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// watchSize calls changed whenever the terminal's size has changed, until ctx ends. Windows has no signal for that.
func watchSize(ctx context.Context, changed func()) {
	for last := terminalSize(); backoff.Sleep(ctx, 250*time.Millisecond) == nil; {
		if now := terminalSize(); now != last {
			last = now
			changed()
		}
	}
}
