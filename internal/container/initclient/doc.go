// Package initclient runs containers under mezzo-init, and implements sdk/isolator's launcher interfaces. It handles
// the start socket, the control socket, the status file, signals, input, sessions and checks. By itself, it runs plain
// processes; a [System] adds namespaces and mounts.
//
// A container's mezzo-init outlives the runtime that started it. The next runtime recovers the container from its handle,
// its status file, and the Note that mezzo-init holds. On Windows, the package supports only status files and notes.
package initclient
