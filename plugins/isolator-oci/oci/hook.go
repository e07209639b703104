//go:build linux

package oci

import (
	"fmt"
	"os"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-oci/first"
	"github.com/mezzo-cluster/mezzo/sdk/keeper"
)

// moveArgument turns this program into the hook that moveEarly adds. The next arguments are the runtime's cgroup and the container's cgroups.
const moveArgument = "move"

// Main does nothing in the plugin's own process. If the program was started as a holder, a hook or a container's first process, Main does
// that work and exits.
func Main() {
	switch {
	case len(os.Args) == 2 && os.Args[1] == first.Argument:
		first.Main()
	case len(os.Args) > 2 && os.Args[1] == moveArgument:
		if err := (runtime{Cgroup: os.Args[2]}).move(os.Args[3:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	keeper.Main(&Container{})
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
