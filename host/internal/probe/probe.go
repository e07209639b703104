// Package probe is the program that `mezzo doctor` and rollouts run in a container. It tests the features that a team's containers
// need, and prints the failures. It's part of mezzo-fetch, which is the smallest Mezzo program that can use the network.
//
// It imports only the standard library.
package probe

import "time"

// PlanVariable is the environment variable that holds the Plan, in JSON.
const PlanVariable = "PROBE_PLAN"

// Patience is how long a step is retried before it fails. It covers WireGuard's handshake retries, which come after 5 and 10 seconds.
const Patience = 12 * time.Second

// Plan says what to try. The probe leaves out a step whose field is empty.
type Plan struct {
	// Volume is a folder to write to.
	Volume string `json:"volume,omitempty"`
	// NameVariable is the environment variable that holds a name to resolve.
	NameVariable string `json:"name_variable,omitempty"`
	// Scheduler is an IP address and a port to connect to.
	Scheduler string `json:"scheduler,omitempty"`
	// Peer is the IP address of another container to reach. That container doesn't listen on any port.
	Peer string `json:"peer,omitempty"`
}

// Result has an error message for each step of the Plan that has failed.
type Result struct {
	// UserNamespace is set if root in the container is a different user than root on the machine.
	UserNamespace bool   `json:"user_namespace"`
	Volume        string `json:"volume,omitempty"`
	Name          string `json:"name,omitempty"`
	Scheduler     string `json:"scheduler,omitempty"`
	Peer          string `json:"peer,omitempty"`
}

// Problem describes the first step that has failed, or returns "".
func (r Result) Problem() string {
	switch {
	case r.Volume != "":
		return "the container can't write to a local volume: " + r.Volume
	case r.Name != "":
		return "the container can't resolve its job's name: " + r.Name
	case r.Scheduler != "":
		return "the container can't reach the job scheduler: " + r.Scheduler
	case r.Peer != "":
		return "the container can't reach one on another machine: " + r.Peer
	}
	return ""
}
