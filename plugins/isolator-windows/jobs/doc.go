// Package jobs is the container runtime for Windows, where a container is a job object. The runtime starts the command
// suspended inside the job, and starts a mezzo-init outside the job (see initproto.Keep). Neither process waits for the
// other. On other systems, the package is empty.
package jobs
