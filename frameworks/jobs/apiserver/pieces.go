package apiserver

import (
	"cmp"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

const (
	// pieceSize is how many bytes pieceRunner buffers before it writes them. Writes larger than maxCopied bypass the buffer.
	pieceSize = 32 << 10
	maxCopied = 1 << 20
	// bookAfter is how long a write may block before its memory is charged to the admission gate. Without the delay,
	// all streams that send the same event would be charged at once, and the gate might drop many of them.
	bookAfter = 20 * time.Millisecond
)

// pieceRunner runs handlers that make many small writes. It batches the writes into larger pieces, so that a request waits for admission
// only once per piece. Such handlers don't report their memory use to the admission gate, so it does that while a write is blocked.
type pieceRunner struct {
	// Kept is how many bytes a handler holds during a write, in addition to the bytes being written.
	Kept int64
	// Stall is how long a client may take to read a piece.
	Stall time.Duration
}

// Run is like server.Run. If the handler returns an error, its buffered output is dropped.
func (p pieceRunner) Run(w http.ResponseWriter, r *http.Request, ticket *admit.Ticket, next server.Handler) error {
	return server.Run(w, r, ticket, func(gated http.ResponseWriter, r *http.Request) error {
		out := &pieceWriter{Writer: gated.(*server.Writer), pieceRunner: p, ticket: ticket} //nolint:forcetypeassert // as Run promises
		if err := next(out, r); err != nil {
			return err
		}
		out.Kept = 0
		ticket.Pause() // release the admission slots now, so that the last write doesn't wait to be admitted again
		_ = out.sendCollected()
		return nil
	})
}

type pieceWriter struct {
	*server.Writer
	pieceRunner
	ticket    *admit.Ticket
	collected []byte
	err       error // the first write error
}

// Write implements io.Writer. It flushes a full buffer only when more data follows, so a single-write response waits for admission once.
func (w *pieceWriter) Write(p []byte) (int, error) {
	_, seated := w.ticket.Seated()
	direct := !seated || len(p) > maxCopied
	if direct || len(w.collected) >= pieceSize {
		if err := w.sendCollected(); err != nil {
			return 0, err
		}
	}
	if !direct {
		w.collected = append(w.collected, p...)
	} else if err := w.send(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// FlushError is for http.ResponseController.
func (w *pieceWriter) FlushError() error {
	if err := w.sendCollected(); err != nil {
		return err
	}
	return w.wait(0, w.Writer.FlushError)
}

func (w *pieceWriter) sendCollected() error {
	piece := w.collected
	w.collected = nil
	if len(piece) == 0 {
		return w.err
	}
	return w.send(piece)
}

func (w *pieceWriter) send(p []byte) error {
	return w.wait(len(p), func() error {
		_, err := w.Writer.Write(p)
		return err
	})
}

// wait calls the write function. While that call is blocked, the request's memory counts toward the admission gate's limit.
func (w *pieceWriter) wait(size int, write func() error) error {
	if w.err != nil {
		return w.err
	}
	control := http.NewResponseController(w.ResponseWriter)
	_ = control.SetWriteDeadline(time.Now().Add(w.Stall))
	if w.Interruptible() && w.Context().Err() != nil { // restore the deadline from InterruptWrites, which we just overwrote
		_ = control.SetWriteDeadline(server.LastWrite(w.Context()))
	}
	held, booked := w.Kept+int64(size), make(chan error, 1)
	timer := time.AfterFunc(bookAfter, func() { booked <- w.ticket.Hold(held) })
	w.err = write()
	if !timer.Stop() {
		w.err = cmp.Or(<-booked, w.ticket.Hold(-held), w.err)
	}
	if w.err != nil {
		_ = control.SetWriteDeadline(time.Now()) // otherwise, the server would end the response as if it were complete
	}
	return w.err
}
