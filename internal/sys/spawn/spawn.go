// Package spawn starts programs in new namespaces and v2 cgroups on Linux. It imports only internal/sys/filelimit and x/sys.
//
// syscall.ForkExec can do that, too, but it waits for the new process to call exec without telling Go's runtime. If a garbage collection
// starts meanwhile, all goroutines stop until the exec. That can take minutes: in a tenant's cgroup, the process may not get a CPU, and a
// new mount namespace needs a lock that any task can hold.
package spawn
