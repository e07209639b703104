// Package jobs is the container runtime of Windows. A container is a job object. The runtime starts two processes: the
// suspended command inside the job, and a mezzo-init outside it (see initproto.Keep). Neither process waits for the
// other. On other systems, the package is empty.
package jobs
