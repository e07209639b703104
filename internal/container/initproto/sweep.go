package initproto

// These are for containers whose first process was killed, but can't exit.

// SweepArg is the only argument of a mezzo-init that kills all processes in a pid namespace, except process 1. Its standard input is that
// namespace.
const SweepArg = "sweep"

// Sweep asks a host to kill all processes of a guest that shares its pid namespace. The body is the guest's id. It's been there since version 4.
const Sweep = 7

// SweepRequest returns the request to kill a guest's processes.
func SweepRequest(id string) Message { return Message{Version: 4, Kind: Sweep, Body: []byte(id)} }
