package crowd

import (
	"bytes"
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/internal/server/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// subscribe gives an agent a copy of the documents in memory, if the crowd reads any.
func (c *Crowd) subscribe(client *link.Client) {
	if len(c.Reads) == 0 {
		return
	}
	documents, _ := replica.Open("") // it reads no files
	client.Subscribe(documents).Read(c.Reads)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copies = append(c.copies, documents)
}

// AwaitDocument waits until a document has the given data on all agents.
func (c *Crowd) AwaitDocument(ctx context.Context, key document.Key, data []byte) error {
	c.mu.Lock()
	copies := c.copies
	c.mu.Unlock()
	for n, documents := range copies {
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
