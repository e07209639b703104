// Package link carries the messages between agents and the leading master. Each agent dials one connection, which carries
// protobuf messages in frames. Control messages, such as pings, overtake the data that is still queued. Tunnels have connections
// of their own, to the same listener.
//
// Each message from an agent passes the master's gate. The rest is flow control: each direction has a bounded queue, and each end stops
// reading while its state machine is behind.
//
// Shared documents and identity tokens travel on the same connection, past both state machines: see Server.Publish, Client.Subscribe and
// Client.Token. All that the package knows about other messages is which ones can be dropped, merged or held back, and which one registers
// an agent. It may import the generated messages, and nothing else from the host.
package link

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

const (
	// maxQueued and maxQueuedBytes limit the messages that wait for the other end. If more pile up, the connection is
	// closed. When the agent reconnects, it learns everything that is still true. maxQueued is for messages whose size doesn't
	// count. It has room for linkv1.MaxTasks launches, and as many descriptions of frameworks.
	maxQueued      = 1 << 16
	maxQueuedBytes = 64 << 20
	// crowded is how many messages must wait for an agent before repeated orders are merged. That many fit into ownQueue.
	crowded = 128
	// messageOverhead is added to the size of each message between a framework and an executor, so tiny ones can't fill a queue.
	messageOverhead = 4 << 10
	// ownQueue is how many bytes a connection can always queue, even if its peer's shared limit is used up.
	ownQueue = 256 << 10
	// itemOverhead is about how much memory a decoded message takes besides its content.
	itemOverhead = 256
	// reactionWeight multiplies the size of messages that an agent can make the master send, so that they can't take much memory.
	reactionWeight = 4
	// maxUnsettled is how far a connection may be ahead of the master's Handler, and maxAhead is the same for an Agent, in bytes of memory.
	maxUnsettled, maxAhead = 96 << 10, 512 << 10
	// fullQueue is how many bytes of executors' messages an agent queues before AwaitRoom waits.
	fullQueue = 4 << 20
	// maxUnsent limits the bytes of all messages that wait for executors in a master, because a cluster can have many slow agents.
	maxUnsent = 128 << 20
	// helloTimeout limits how long a new connection may take to send Hello.
	helloTimeout = 10 * time.Second
	// maxHello is the maximum size of a Hello in bytes. The master keeps parts of it.
	maxHello = 16 << 10
)

// Both ends notice dead connections, whatever the state machines do. Each sends a heartbeat when it has been quiet for a
// while, and has limited patience with the other's silence.
const (
	heartbeat, patience = 20 * time.Second, 40 * time.Second
	// With several masters, an agent leaves a silent one sooner: another has probably taken over.
	failoverHeartbeat, failoverPatience = 10 * time.Second, 15 * time.Second
)

// forControl reports whether a message from the master is a control message.
func forControl(m *linkv1.ToAgent) bool {
	switch m.Body.(type) {
	case *linkv1.ToAgent_Welcome, *linkv1.ToAgent_Ping, *linkv1.ToAgent_OpenTunnel:
		return true
	}
	return false
}

// toControl reports whether a message from an agent is a control message.
func toControl(m *linkv1.ToMaster) bool {
	switch m.Body.(type) {
	case *linkv1.ToMaster_Hello, *linkv1.ToMaster_Pong:
		return true
	}
	return false
}
