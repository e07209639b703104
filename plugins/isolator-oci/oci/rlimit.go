//go:build linux

package oci

import (
	"fmt"
	"maps"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// splitRlimits returns the limits that the first process sets, and those for the runtime. The runtime only raises hard limits, which needs
// root. crun applies its limits to itself and to hooks, so a task could otherwise make it cut its files short, or crash and dump core.
func splitRlimits(wanted []isolator.Rlimit) (command map[string]syscall.Rlimit, raised []specs.POSIXRlimit, err error) {
	command = map[string]syscall.Rlimit{} // as in the agent's own containers, the last one of a type counts
	for _, l := range wanted {
		command[l.Type] = syscall.Rlimit{Cur: l.Soft, Max: l.Hard}
	}
	for _, name := range slices.Sorted(maps.Keys(command)) {
		resource, known := kernel.RlimitNumber(name)
		if !known {
			return nil, nil, sdk.Errorf(sdk.InvalidArgument, "unknown limit %.40q", name)
		}
		if err := proc.CheckRlimit(resource, command[name].Max); err != nil {
			return nil, nil, sdk.Errorf(sdk.FailedPrecondition, "%w", err)
		}
		var own syscall.Rlimit
		if err := syscall.Getrlimit(resource, &own); err != nil {
			return nil, nil, fmt.Errorf("read the plugin's limit %s: %w", name, err)
		}
		raised = append(raised, specs.POSIXRlimit{Type: name, Soft: own.Cur, Hard: max(own.Max, command[name].Max)})
	}
	return command, raised, nil
}
