// Package linkv1 contains the generated messages between agents and masters, and limits for them.
package linkv1

import "net"

// Limits for the size of messages, in bytes. The master's API checks the calls of schedulers against the smaller
// limits, so that every message made from them fits into MaxMessage.
const (
	// MaxMessage is the longest message that agents and masters accept.
	MaxMessage = 8 << 20
	// MaxPrompt is the longest message that agents send by the thousand. Longer ones can wait longer at the master's gate.
	MaxPrompt = 256 << 10
	// MaxPart is the longest task or message to an executor.
	MaxPart = 4 << 20
	// MaxFramework is the longest description of a framework. Agents and the authorizer get it with each of its tasks.
	MaxFramework = 32 << 10
	// MaxDescription is the longest description of an agent, which is sent with each of its offers.
	MaxDescription = 256 << 10
	// MaxParts is how many messages and other items in lists one message from an agent can have. Decoded, each takes
	// much more memory than the two bytes that an empty one has on the wire.
	MaxParts = 1 << 16
	// MaxProviders is how many resource providers an agent can have, and MaxProviderInfo is the longest description of one.
	MaxProviders, MaxProviderInfo = 16, 8 << 10
	// MaxConverted is the longest result of an operation of a resource provider.
	MaxConverted = 64 << 10
	// MaxOrder is the longest call about a task or an executor, such as KILL.
	MaxOrder = 64 << 10
)

// MaxTasks is how many tasks a master launches on one agent, including ended ones that aren't acknowledged. The link can queue all
// their launches.
const MaxTasks = 30_000

// Peer returns the name under which the agents at the other end of a connection share limits: the name in their
// certificate, or without one, their host. It is empty for Unix sockets, which only trusted users can connect to.
func Peer(principal, address string) string {
	if principal != "" {
		return principal
	}
	host, _, _ := net.SplitHostPort(address)
	return host
}
