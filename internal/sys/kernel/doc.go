// Package kernel has small wrappers around the kernel's interfaces: threads, /proc, resource limits, syncfs(2) and bpf(2). It imports
// only golang.org/x/sys/unix, and little of the standard library, because mezzo-init links it.
package kernel
