package api

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// stallTime is how long a write can block before its request gives up its seat.
	stallTime = 20 * time.Millisecond
	// writeTime is how long a client may take to read one piece of a response.
	writeTime = time.Minute
)

// response is the writer of an admitted request. While the client doesn't read, the request has no seat, and its memory is on the gate's
// ledger instead. Responses to fast clients keep their seats, so only a few are in memory at a time.
type response struct {
	http.ResponseWriter

	ticket *admit.Ticket
	class  admit.Class
	// kept is how many bytes the handler keeps during a write, besides those that it writes.
	kept int64
}

// Write implements io.Writer.
func (r *response) Write(b []byte) (int, error) {
	return r.send(len(b), func() (int, error) { return r.ResponseWriter.Write(b) })
}

// WriteString implements io.StringWriter.
func (r *response) WriteString(s string) (int, error) {
	return r.send(len(s), func() (int, error) { return io.WriteString(r.ResponseWriter, s) })
}

// FlushError is for http.ResponseController.
func (r *response) FlushError() error {
	_, err := r.send(0, func() (int, error) { return 0, http.NewResponseController(r.ResponseWriter).Flush() })
	return err
}

// Unwrap is for http.ResponseController.
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// send calls write. If that blocks, it's interrupted when the request is shed or loses its access.
func (r *response) send(size int, write func() (int, error)) (int, error) {
	control, held := http.NewResponseController(r.ResponseWriter), r.kept+int64(size)
	_ = control.SetWriteDeadline(time.Now().Add(writeTime))
	stalled := make(chan func(), 1)
	timer := time.AfterFunc(stallTime, func() {
		_ = r.ticket.Hold(held) // a refusal ends the context
		r.ticket.Pause()
		stalled <- ifRefused(r.ticket.Context(), func() { _ = control.SetWriteDeadline(time.Now()) })
	})
	n, err := write()
	if timer.Stop() {
		return n, err
	}
	(<-stalled)()
	if err == nil && r.class != admit.Streams {
		err = r.ticket.Resume(r.class)
	}
	if err = cmp.Or(r.ticket.Hold(-held), err); err != nil {
		_ = control.SetWriteDeadline(time.Now()) // otherwise, the server would end the response as if it were whole
	}
	return n, err
}

// ifRefused calls interrupt when ctx ends because the request is shed or loses its access. Call stop before the handler returns.
func ifRefused(ctx context.Context, interrupt func()) (stop func()) {
	done := make(chan struct{})
	prevent := context.AfterFunc(ctx, func() {
		defer close(done)
		if !errors.Is(context.Cause(ctx), context.Canceled) { // a client that has shut down its side can still read
			interrupt()
		}
	})
	return func() {
		if !prevent() {
			<-done // the connection's next request may be somebody else's
		}
	}
}
