package server

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Buffered is how many bytes of a response net/http buffers without waiting for the client.
const Buffered = 2 << 10

// Writer is the ResponseWriter of an admitted request. While a write waits for the client, it releases the request's seats (concurrency
// slots). An admit.Reads request then queues for a seat before it produces more output. Writes fail once the request's context has ended.
type Writer struct {
	http.ResponseWriter
	ticket  *admit.Ticket
	written int
	stop    func() // from InterruptWrites; nil until a write could block
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (n int, err error) {
	if w.written += len(p); w.written <= Buffered {
		return w.ResponseWriter.Write(p)
	}
	reading := w.pause()
	if n, err = w.ResponseWriter.Write(p); err == nil && reading {
		err = w.ticket.Resume(admit.Reads)
	}
	return n, err
}

// FlushError is for http.ResponseController.
func (w *Writer) FlushError() error {
	reading := w.pause()
	if err := http.NewResponseController(w.ResponseWriter).Flush(); err != nil || !reading {
		return err
	}
	return w.ticket.Resume(admit.Reads)
}

// Context returns the context of the request.
func (w *Writer) Context() context.Context { return w.ticket.Context() }

// Interruptible reports whether InterruptWrites is in effect. That begins with the first write that can block.
func (w *Writer) Interruptible() bool { return w.stop != nil }

// Unwrap is for http.ResponseController.
func (w *Writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// pause releases the request's concurrency slots before a write that can block. It reports whether they were in the admit.Reads class.
func (w *Writer) pause() (reading bool) {
	if w.stop == nil {
		w.stop = InterruptWrites(w.ticket.Context(), http.NewResponseController(w.ResponseWriter))
	}
	class, seated := w.ticket.Seated()
	if seated {
		w.ticket.Pause()
	}
	return seated && class == admit.Reads
}

func (w *Writer) done() {
	if w.stop != nil {
		w.stop()
	}
	w.ticket.Done()
}
