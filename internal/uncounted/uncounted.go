// Package uncounted finds the places among the machine's files where a task could take memory beyond its limit. Whoever starts a container
// without an image closes them, unless the task runs as root. The package imports almost nothing, because mezzo-init links it.
package uncounted

// Hierarchy is the memory hierarchy of cgroups version 1.
const Hierarchy = "/sys/fs/cgroup/memory"
