package drf

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// New returns an allocator with the plugin's configuration. It replaces a seed of 0 with a random one.
func New(_ context.Context, host sdk.Host, c Config) (*Allocator, error) {
	if c.Seed == 0 {
		c.Seed = rand.Uint64() // needn't be secure
	}
	a, err := NewAllocator(c)
	if err != nil {
		return nil, err
	}
	a.accounting = accounting{writer: host.Documents, log: cmp.Or(host.Logger, slog.Default()), recorder: newRecorder(c, host.Instance)}
	a.terms.log = host.Logger
	if c.RecordUsage && host.Documents == nil && !host.ToolsOnly {
		host.Warn(errors.New("this daemon has no shared documents for the plugin, so usage is lost when the plugin ends"), "record_usage")
	}
	if host.Logger != nil {
		host.Logger.Debug("allocator configured", "allocation_interval", c.AllocationInterval, "seed", c.Seed)
	}
	return a, nil
}
