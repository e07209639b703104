// Package watchdog ends long requests, such as the transfer of a volume, when their peer stops answering.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

const (
	// PeerTimeout is how long an agent, a master, a scheduler or a client may be unreachable during an operation on a volume.
	PeerTimeout = 30 * time.Second

	probePause, probeTimeout = 2 * time.Second, 10 * time.Second
	// provesLife is how much data must move to count as an answer. A trickle may only be filling the buffer of a dead connection.
	provesLife = 256 << 10
)

var errUnreachable = fmt.Errorf("no answer for %v", PeerTimeout)

// Peer is the other end of requests that may take hours, so that no timeout fits them.
type Peer struct {
	Send func(context.Context, leader.Request) (*http.Response, error)
	// Probe is the path of a quick GET request that takes the same way as the others.
	Probe string
}

// Do sends a request. The request, or reading its response, fails once the peer has been unreachable for PeerTimeout.
// The caller closes the response's body.
func (p Peer) Do(ctx context.Context, r leader.Request) (*http.Response, error) {
	ctx, dog := p.watch(ctx)
	if r.Stream != nil {
		r.Stream = &watchedReader{from: r.Stream, dog: dog}
	}
	response, err := p.Send(ctx, r)
	if err != nil {
		dog.stop()
		return nil, dog.explain(err)
	}
	response.Body = watchedBody{&watchedReader{from: response.Body, dog: dog}, response.Body}
	return response, nil
}

// Watch returns a context that ends when the peer has been unreachable for PeerTimeout, or when the caller calls stop.
func (p Peer) Watch(ctx context.Context) (_ context.Context, stop func()) {
	ctx, dog := p.watch(ctx)
	return ctx, dog.stop
}

func (p Peer) watch(ctx context.Context) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	dog := &watchdog{cancel: cancel, cause: func() error { return context.Cause(ctx) }}
	dog.timer = time.AfterFunc(PeerTimeout, func() { cancel(errUnreachable) })
	go func() {
		defer dog.timer.Stop()
		for backoff.Sleep(ctx, probePause) == nil {
			if p.answers(ctx) {
				dog.feed()
			}
		}
	}()
	return ctx, dog
}

func (p Peer) answers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	response, err := p.Send(ctx, leader.Request{Method: http.MethodGet, Path: p.Probe}) //nolint:bodyclose // Read closes it
	if err != nil {
		return false
	}
	_, _ = leader.Read(response)
	class := response.StatusCode / 100
	return class == 2 || class == 4 // a refusal is an answer, too
}

type watchdog struct {
	timer  *time.Timer
	cancel context.CancelCauseFunc
	cause  func() error
}

func (d *watchdog) feed() { d.timer.Reset(PeerTimeout) }
func (d *watchdog) stop() { d.cancel(nil) }

// explain replaces the error of a call that the watchdog has ended.
func (d *watchdog) explain(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && errors.Is(d.cause(), errUnreachable) {
		return errUnreachable
	}
	return err
}

// watchedReader feeds a watchdog while data moves, because probes can be late on a slow link that the data fills.
type watchedReader struct {
	from  io.Reader
	dog   *watchdog
	moved int
}

// Read implements io.Reader.
func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if r.moved += n; r.moved >= provesLife {
		r.moved = 0
		r.dog.feed()
	}
	return n, r.dog.explain(err)
}

// WriteTo makes package http send a request's body in large chunks, which take far less CPU time for each byte.
func (r *watchedReader) WriteTo(w io.Writer) (int64, error) { return Copy(w, r) }

// Copy is like io.Copy, with a buffer that suits the transfer of a volume.
func Copy(to io.Writer, from io.Reader) (int64, error) {
	return io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, provesLife))
}

type watchedBody struct {
	*watchedReader

	body io.Closer
}

// Close implements io.Closer.
func (b watchedBody) Close() error {
	defer b.dog.stop()
	return b.body.Close()
}
