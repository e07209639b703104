package doctor

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// Trial tests whether this machine can run a team's containers, and then removes what it has created. With an administrator's login, it
// runs a container as a team's job. Without a login, it tests the kernel's features and the tunnel separately.
//
// A test that couldn't run, or a feature that the machine lacks, is a warning. An error means that something should work, and doesn't.
type Trial struct {
	// File has the agent's configuration.
	File string
	// Login is nil if the caller has none.
	Login *client.Client
	// Schedulers has addresses at which a Trial without a login expects the job schedulers. It can be empty.
	Schedulers []string
	// New adds warnings about missing kernel features. Set it if you don't also call the package's Run function.
	New bool
}

// Failed reports whether one of the findings is an error.
func Failed(found []Finding) bool {
	return slices.ContainsFunc(found, func(f Finding) bool { return f.State == Error })
}
