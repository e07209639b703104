// Package cgroup runs a plugin's process in a Linux control group of its own. The process is in the group from its
// first instruction, its children can't leave the group by detaching themselves, and everything still running in it is
// killed when the plugin ends.
//
// The groups of a host's plugins share one parent, which is named after the host and contains nothing else. If a host
// is killed, the next one clears the parent. The package supports both versions of cgroups and imports only the
// standard library and golang.org/x.
package cgroup

// Limits limit a plugin's process and everything it starts. Zero means no limit.
type Limits struct {
	// CPUs is the CPU time that it may use, in processors. The kernel's minimum is 0.01.
	CPUs float64
	// Memory is in bytes. It includes swap if the kernel counts swap. A process that needs more is killed.
	Memory int64
	// PIDs is the number of processes and threads that it may have.
	PIDs int
}
