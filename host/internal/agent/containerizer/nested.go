package containerizer

import "errors"

const (
	// MaxDepth is how many levels a tree of containers can have, with its root.
	MaxDepth = 32
	// MaxNested is how many containers can be below one root at a time.
	MaxNested = 256
)

// ErrTooMany is returned by Launch for a container beyond MaxDepth or MaxNested.
var ErrTooMany = errors.New("too many containers")

// ErrNoMemory means that a container doesn't fit into its principal's Budget.
var ErrNoMemory = errors.New("this principal's tasks and containers take too much of the agent's memory")
