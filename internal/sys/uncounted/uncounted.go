// Package uncounted finds the places in the machine's file system where a task could use memory beyond its limit. Code that starts a
// container without an image must block them, unless the task runs as root. The package imports almost nothing, because mezzo-init links
// it.
package uncounted

// Hierarchy is the memory hierarchy of cgroups version 1.
const Hierarchy = "/sys/fs/cgroup/memory"

// Networks is the folder where isolator-cni mounts each container's network namespace, and where ip-netns(8) looks for them. Detach it in
// every mount namespace that lasts as long as a container. Otherwise, the kernel's memory for mounts grows with the square of the number of
// containers.
const Networks = "/run/netns"
