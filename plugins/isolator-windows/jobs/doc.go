// Package jobs is the container runtime of Windows. A container is a job object. The runtime starts the command in the
// job, suspended, and a mezzo-init outside the job; see initproto.Keep. Neither waits for the other. The package is
// empty on other systems.
package jobs
