// Package spawn starts programs in v2 cgroups on Linux. It imports only internal/filelimit and x/sys.
//
// syscall.ForkExec can do that, too, but it waits for the new process to call exec without telling Go's runtime. If a garbage collection
// starts meanwhile, all goroutines stop until the exec. In a tenant's cgroup, the process may not get a CPU for seconds.
package spawn
