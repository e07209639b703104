package agent

import (
	"math"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// TerminalOf returns the terminal that info describes, or nil. Sizes that no terminal can have become the largest one.
func TerminalOf(info *mesos.TTYInfo) *containerizer.Terminal {
	if info == nil {
		return nil
	}
	size := info.GetWindowSize()
	return &containerizer.Terminal{Rows: uint16(min(size.GetRows(), math.MaxUint16)), Columns: uint16(min(size.GetColumns(), math.MaxUint16))}
}
