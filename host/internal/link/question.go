package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// maxAsking is how many questions in a tunnel can wait for their answers. Each has a slot, which its answer names.
const maxAsking = 3

var errTunnelClosed = errors.New("the tunnel is closed")

// asker is the agent's end of the questions in a tunnel.
type asker struct {
	slots *slots[answer]
}

type answer struct {
	data []byte
	err  error
}

func newAsker() *asker { return &asker{slots: newSlots[answer](maxAsking)} }

func (a *asker) ask(ctx context.Context, t *tunnel, request string, question []byte) ([]byte, error) {
	if size := 2 + len(request) + len(question); len(request) > math.MaxUint8 || size > linkv1.MaxMessage {
		return nil, fmt.Errorf("a question of %d bytes is too long", size)
	}
	got, err := a.slots.ask(ctx, t.ctx.Done(), answer{err: errTunnelClosed}, func(slot uint32) {
		_ = t.send(frameQuestion, append([]byte{byte(slot), byte(len(request))}, request...), question) //nolint:gosec // checked above
	})
	if err != nil {
		return nil, err
	}
	return got.data, got.err
}

// answered reads an answer.
func (a *asker) answered(t *tunnel, kind byte, length int) error {
	data, err := t.r.take(length)
	if err != nil {
		return err
	}
	if kind != frameAnswer && kind != frameFailure || length == 0 {
		return invalidFrame(kind)
	}
	got := answer{data: bytes.Clone(data[1:])}
	if kind == frameFailure {
		got = answer{err: errors.New(string(data[1:]))}
	}
	if !a.slots.deliver(uint32(data[0]), got) {
		return invalidFrame(kind)
	}
	return nil
}

// answerer is the master's end of the questions in a tunnel.
type answerer struct {
	peer    *peer
	handler TunnelHandler // may be nil
	// busy has a value for each question whose answer hasn't been written.
	busy chan struct{}
}

// answer reads a question, and answers it in the background.
func (a *answerer) answer(t *tunnel, kind byte, length int) error {
	if kind != frameQuestion || a.handler == nil {
		return invalidFrame(kind)
	}
	select {
	case a.busy <- struct{}{}:
	case <-t.ctx.Done():
		return errTunnelClosed
	}
	data, ticket, err := a.peer.take(t.ctx, t.r, length)
	if err != nil {
		return err
	}
	if length < 2 || length < 2+int(data[1]) {
		ticket.Done()
		return invalidFrame(kind)
	}
	end := 2 + int(data[1])
	slot, request, question := data[0], string(data[2:end]), bytes.Clone(data[end:])
	go func() {
		defer func() { <-a.busy }()
		text, err := a.handler.Answer(t.ctx, request, question, ticket.Done)
		ticket.Done() // the agent decides how long writing takes
		if err == nil && len(text) >= linkv1.MaxMessage {
			err = fmt.Errorf("an answer of %d bytes is too long", len(text))
		}
		kind := byte(frameAnswer)
		if err != nil {
			kind, text = frameFailure, fmt.Appendf(nil, "%.4000s", err.Error())
		}
		_ = t.send(kind, []byte{slot}, text) // an error ends the tunnel
	}()
	return nil
}
