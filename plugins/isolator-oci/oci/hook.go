//go:build linux

package oci

import (
	"errors"
	"fmt"
	"io"
	"os"
	goruntime "runtime"
	"strconv"
	"syscall"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/plugins/internal/callfilter"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk/keeper"
)

// moveArgument turns this program into the hook that moveEarly adds. The next arguments are the runtime's cgroup and the container's cgroups.
const moveArgument = "move"

// restrictArgument makes this program run another, without the holder's privileges. The next arguments are an oom_score_adj, the
// [callfilter.Calls] to forbid, and the command.
const restrictArgument = "restrict"

// Main does nothing in the plugin's own process. If the program was started as a holder, a hook or a container's first process, Main does
// that work and exits.
func Main() {
	switch {
	case len(os.Args) == 2 && os.Args[1] == first.Argument:
		first.Main()
	case len(os.Args) > 2 && os.Args[1] == moveArgument:
		_, _ = io.Copy(io.Discard, os.Stdin) // crun fails if a hook exits before crun has written the container's state to it
		if err := (runtime{Cgroup: os.Args[2]}).move(os.Args[3:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	case len(os.Args) > 4 && os.Args[1] == restrictArgument:
		fmt.Fprintln(os.Stderr, restrict(os.Args[2], os.Args[3], os.Args[4:]))
		os.Exit(1)
	}
	keeper.Main(&Container{})
}

// restrict returns only if it fails.
func restrict(score, calls string, command []string) error {
	goruntime.LockOSThread() // a filter belongs to a thread
	forbidden, err := strconv.ParseUint(calls, 10, 8)
	if err = errors.Join(err, os.WriteFile(scoreFile, []byte(score), 0)); err == nil && forbidden != 0 {
		err = callfilter.Forbid(callfilter.Calls(forbidden))
	}
	if err != nil {
		return err
	}
	return syscall.Exec(command[0], command, os.Environ()) //nolint:gosec // the configured runtime
}

// moveEarly adds a hook that moves the container to its cgroups while the runtime is still creating it. The runtime's own cgroups have no
// limits, and the runtime goes on to read files that the task controls, such as a huge /etc/group.
func (c *Container) moveEarly() {
	if len(c.Cgroups) == 0 {
		return
	}
	if c.Spec.Hooks == nil {
		c.Spec.Hooks = &specs.Hooks{}
	}
	c.Spec.Hooks.CreateRuntime = []specs.Hook{{
		Path: fmt.Sprintf("/proc/%d/exe", os.Getpid()), // an upgrade may have replaced the file
		Args: append([]string{"isolator-oci", moveArgument, c.Runtime.Cgroup}, c.Cgroups...),
	}}
}
