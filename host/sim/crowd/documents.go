package crowd

import (
	"bytes"
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Copy is an agent's copy of the documents. It writes through the agent's connection.
type Copy struct {
	*replica.Replica

	AgentID string
}

// Copies returns those of all agents, in the order in which the agents were added.
func (c *Crowd) Copies() []Copy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.copies
}

// subscribe gives an agent a copy of the documents in memory, if the crowd reads any.
func (c *Crowd) subscribe(a *agent) {
	if len(c.Reads) == 0 {
		return
	}
	documents, _ := replica.Open("") // it reads no files
	subscriber := a.client.Subscribe(documents)
	subscriber.Read(c.Reads)
	documents.WriteTo(subscriber)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copies = append(c.copies, Copy{Replica: documents, AgentID: a.info.GetId().GetValue()})
}

// AwaitDocument waits until a document has the given data on all agents.
func (c *Crowd) AwaitDocument(ctx context.Context, key document.Key, data []byte) error {
	for n, documents := range c.Copies() {
		for {
			_, _, changed := documents.Since(0, func(document.Key) bool { return false })
			if bytes.Equal(documents.Get(key).Data, data) {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return fmt.Errorf("document %s hasn't reached agent %d: %w", key, n, ctx.Err())
			}
		}
	}
	return nil
}
