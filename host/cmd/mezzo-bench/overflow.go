package main

import (
	"context"
	"net"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
)

// overflow holds the agents that don't fit into the limit on open files. They register with each leader, and then disconnect, so that
// the same number of waiting agents can connect. The master keeps them and their tasks.
type overflow struct {
	crowd crowd.Crowd

	mu sync.Mutex
	// turn is closed while they may connect, and left once they have disconnected.
	turn, left chan struct{}
	conns      []net.Conn
}

// reserve makes the others wait until leave. It returns a function that lets these agents connect.
func (o *overflow) reserve() (connect func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.turn == nil {
		o.turn = make(chan struct{})
	}
	o.left = make(chan struct{})
	turn := o.turn
	return func() { close(turn) }
}

// leave waits until the agents are registered in an epoch after the given one, and disconnects them.
func (o *overflow) leave(ctx context.Context, after uint64) error {
	err := o.crowd.Registered(ctx, after)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.turn = make(chan struct{})
	for _, conn := range o.conns {
		_ = conn.Close()
	}
	o.conns = nil
	close(o.left)
	return err
}

// inTurn returns the link.Dial for one of the agents.
func (o *overflow) inTurn(dial link.Dial) link.Dial {
	return o.after(&o.turn, func(ctx context.Context, master string) (net.Conn, error) {
		conn, err := dial(ctx, master)
		if err == nil {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.conns = append(o.conns, conn)
		}
		return conn, err
	})
}

// afterwards returns the link.Dial for one of the others.
func (o *overflow) afterwards(dial link.Dial) link.Dial { return o.after(&o.left, dial) }

func (o *overflow) after(event *chan struct{}, dial link.Dial) link.Dial {
	return func(ctx context.Context, master string) (net.Conn, error) {
		o.mu.Lock()
		happened := *event
		o.mu.Unlock()
		select {
		case <-happened:
			return dial(ctx, master)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
