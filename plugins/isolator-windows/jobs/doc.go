// Package jobs is the container runtime of Windows. A container is a job object. The runtime
// starts the command in it, suspended, and a mezzo-init beside it; see initproto.Keep. Neither waits for the other. The package is empty on
// other systems.
package jobs
