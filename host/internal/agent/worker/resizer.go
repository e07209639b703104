package worker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// Resizer changes the size of executors' containers.
type Resizer struct {
	Containers containerizer.Containerizer
	Timeout    time.Duration
	Post       func(agent.Event)
	Ctx        context.Context //nolint:containedctx // ends with the agent
	hurries    sync.Map        // maps a container's ID to the channel that tells its Update to stop waiting
}

// Hurry tells the container's running Resize to stop waiting for persistent volumes.
func (p *Resizer) Hurry(container string) {
	if hurry, ok := p.hurries.LoadAndDelete(container); ok {
		close(hurry.(chan struct{}))
	}
}

// Resize resizes a container in the background, and posts agent.Resized with the result.
func (p *Resizer) Resize(r agent.Resize) {
	hurry := make(chan struct{})
	p.hurries.Store(r.Container, hurry)
	go func() {
		ctx, cancel := context.WithTimeout(p.Ctx, p.Timeout)
		defer cancel()
		err := p.Containers.Update(ctx, r.Container, r.Resources, r.Limits, hurry)
		p.hurries.Delete(r.Container)
		answer := agent.Resized{Container: r.Container, Hurried: errors.Is(err, containerizer.ErrHurried)}
		if err != nil && !answer.Hurried {
			answer.Err, answer.Overdrawn = err.Error(), sdk.CodeOf(err) == sdk.ResourceExhausted
		}
		p.Post(answer)
	}()
}
