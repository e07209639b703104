package doctor

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// Trial tests whether this machine can run a team's containers, and cleans up afterward. With an administrator's login,
// it runs a container as a team's job. Without a login, it tests only the kernel's features and the WireGuard tunnel.
//
// A skipped test or a missing feature is a warning. An error means that something should work but doesn't.
type Trial struct {
	// File is the path of the agent's configuration.
	File string
	// Login is nil if the caller isn't logged in.
	Login *client.Client
	// Schedulers lists the job schedulers' addresses, for a Trial without a login. It can be empty.
	Schedulers []string
	// New is true if the machine was just set up, so doctor.Run hasn't checked it yet. In that case, the trial also
	// warns about firewalls and missing kernel features.
	New bool
}

// Failed reports whether one of the findings is an error.
func Failed(found []Finding) bool {
	return slices.ContainsFunc(found, func(f Finding) bool { return f.State == Error })
}
