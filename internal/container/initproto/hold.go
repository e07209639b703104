package initproto

// HoldArg is the only argument of a mezzo-init that holds the agent's ports for a container that a plugin has started. Its standard input is a
// pidfd of the container's first process. mezzo-init keeps its other descriptors open until that process ends.
const HoldArg = "hold-ports"
