// Package spawn starts programs in cgroups of version 2 on Linux. It imports only internal/filelimit and x/sys.
//
// Package syscall can do that, too. But it waits for the new process to execute its program without telling Go's runtime, so the next
// garbage collection stops all goroutines until then. In a tenant's cgroup, the process may not get a CPU for seconds.
package spawn
