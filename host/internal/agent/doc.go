// Package agent is the agent's state machine. It tracks the agent's tasks, their containers, and the status updates
// about them.
//
// An Agent takes events (a message from the master, a change in a container, a timer) and returns effects, which its
// caller carries out in order: write a record, launch a container, send a message, set a timer. It reads no clock, does
// no I/O, starts no goroutines, and takes random ids from a source that it's given. So the daemon and the simulator,
// which replays runs from a seed, run the same code.
//
// State that must survive the agent's process is recorded by an Append effect before anything depends on it: a task
// before its container is launched, a status update before it's sent, an acknowledgement before the next update is
// sent. A new Agent continues from those records and from the containers that the containerizer finds. Package record
// defines the records, package runstore stores them, and package durable stores the few things that must survive a
// reboot.
//
// Readers use State, an immutable snapshot. An Agent belongs to the goroutine that calls Step; any number of goroutines
// may read a State.
//
// The package imports sdk/resource, the wire types, the containerizer's plain types and the link's messages. It must
// not import gRPC, HTTP or HCL.
package agent
