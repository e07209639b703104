// Package master is the state machine of the leading master. It tracks agents, frameworks, offers and tasks,
// and accounts for every resource.
//
// A Master lasts for one term as leader, called an epoch. Its input is events: a scheduler's call, an agent's
// message, a timer, a committed registry change, the allocator's proposals. Its output is effects, which the caller
// carries out in order: send a message, commit a change, set a timer. It reads no clock, opens no socket, starts no
// goroutine and draws no random numbers, so the daemon and the seeded simulator run the same code.
//
// Readers use State, an immutable snapshot. A Master must be used from one goroutine; a State is safe for
// concurrent use, and reading it doesn't slow down the master.
//
// The package imports sdk/resource, sdk/allocator, the wire types, the registry's plain types and the link's
// messages, but no gRPC, HTTP or HCL.
package master
