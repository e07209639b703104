//go:build !linux

package doctor

import (
	"context"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// syncClock is the command that sets the clock.
const syncClock = "w32tm /resync"

// checkMachine does nothing, because the machine checks are specific to Linux.
func checkMachine(context.Context, string, *config.Settings) []Finding { return nil }

// Run does nothing, because the trial's containers need Linux.
func (Trial) Run(context.Context) []Finding { return nil }
