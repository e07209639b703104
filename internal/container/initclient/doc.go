// Package initclient runs containers under mezzo-init, behind the contract of launchers in sdk/isolator. It has the start socket,
// the control socket, the status file, signals, input, sessions and checks. By itself, it runs plain processes; a [System] adds
// namespaces and mounts.
//
// A container's mezzo-init outlives the runtime that has started it. What the next runtime needs is in the container's handle, in
// its status file, and in the note that mezzo-init holds. On Windows, the package supports only status files and notes.
package initclient
