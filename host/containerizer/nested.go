package containerizer

import "errors"

const (
	// MaxDepth is how many levels a tree of containers can have, with its root.
	MaxDepth = 32
	// MaxNested is how many containers can be below one root at a time.
	MaxNested = 256
)

// ErrTooMany is returned by Launch for a container beyond MaxDepth or MaxNested, or if too many of its principal's ended containers
// aren't cleaned up yet.
var ErrTooMany = errors.New("too many containers")
