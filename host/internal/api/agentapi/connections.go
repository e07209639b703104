package agentapi

import (
	"sync"
	"time"
)

// connectionLinger is how long a closed connection is still counted, so that polling clients don't miss short connections.
const connectionLinger = 30 * time.Second

// connections counts the sessions and the forwarded connections of each outermost container. The zero value is ready.
type connections struct {
	mu     sync.Mutex
	counts map[string]int
}

// open counts a connection to a container. Call the returned function when the connection ends.
func (c *connections) open(container string) (closed func()) {
	c.add(container, 1)
	return func() { time.AfterFunc(connectionLinger, func() { c.add(container, -1) }) }
}

func (c *connections) add(container string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	c.counts[container] += n
	if c.counts[container] == 0 {
		delete(c.counts, container)
	}
}

func (c *connections) count(container string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts[container]
}
