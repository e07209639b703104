// Package adhoc keeps the containers that clients launch through the agent's API: nested containers, sessions and standalone
// containers. They aren't tasks, so neither the master nor the agent's state machine knows them.
//
// A container is recorded before it's launched, and its end is recorded before the containerizer may forget it. Sessions end with
// their connections, and so with the agent: they have no records.
//
// The package may import the containerizer's contract, internal/sys/trash, internal/encoding/display, internal/turn and the SDK.
package adhoc
