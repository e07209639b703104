// Package spawn starts programs in v2 cgroups on Linux. It imports only internal/filelimit and x/sys.
//
// Package syscall can do that, too, but it doesn't tell Go's runtime that it's blocked while it waits for the new process to call exec. If
// a garbage collection starts, all goroutines stop until the exec. In a tenant's cgroup, the process may not get a CPU for seconds.
package spawn
