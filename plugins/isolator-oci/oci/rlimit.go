//go:build linux

package oci

import (
	"fmt"
	"maps"
	"slices"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// rlimitNumbers are the limits of setrlimit(2).
var rlimitNumbers = map[string]int{
	"RLIMIT_AS": unix.RLIMIT_AS, "RLIMIT_CORE": unix.RLIMIT_CORE, "RLIMIT_CPU": unix.RLIMIT_CPU, "RLIMIT_DATA": unix.RLIMIT_DATA,
	"RLIMIT_FSIZE": unix.RLIMIT_FSIZE, "RLIMIT_LOCKS": unix.RLIMIT_LOCKS, "RLIMIT_MEMLOCK": unix.RLIMIT_MEMLOCK,
	"RLIMIT_MSGQUEUE": unix.RLIMIT_MSGQUEUE, "RLIMIT_NICE": unix.RLIMIT_NICE, "RLIMIT_NOFILE": unix.RLIMIT_NOFILE,
	"RLIMIT_NPROC": unix.RLIMIT_NPROC, "RLIMIT_RSS": unix.RLIMIT_RSS, "RLIMIT_RTPRIO": unix.RLIMIT_RTPRIO,
	"RLIMIT_RTTIME": unix.RLIMIT_RTTIME, "RLIMIT_SIGPENDING": unix.RLIMIT_SIGPENDING, "RLIMIT_STACK": unix.RLIMIT_STACK,
}

// splitRlimits returns the limits that the first process sets, and those for the runtime. The runtime only raises hard limits, which needs
// root. crun applies its limits to itself and to hooks, so a task could otherwise make it cut its files short, or crash and dump core.
func splitRlimits(wanted []isolator.Rlimit) (command map[int]syscall.Rlimit, raised []specs.POSIXRlimit, err error) {
	last := map[string]syscall.Rlimit{} // as in the agent's own containers, the last one of a type counts
	for _, l := range wanted {
		last[l.Type] = syscall.Rlimit{Cur: l.Soft, Max: l.Hard}
	}
	command = map[int]syscall.Rlimit{}
	for _, name := range slices.Sorted(maps.Keys(last)) {
		resource, known := rlimitNumbers[name]
		if !known {
			return nil, nil, sdk.Errorf(sdk.InvalidArgument, "unknown limit %.40q", name)
		}
		var own syscall.Rlimit
		if err := syscall.Getrlimit(resource, &own); err != nil {
			return nil, nil, fmt.Errorf("read the plugin's limit %s: %w", name, err)
		}
		command[resource] = last[name]
		raised = append(raised, specs.POSIXRlimit{Type: name, Soft: own.Cur, Hard: max(own.Max, last[name].Max)})
	}
	return command, raised, nil
}
