package endpoint

import (
	"context"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// LargeObject is a size in bytes. If a piece of a response is larger than this, it's assumed to hold a single large object.
const LargeObject = 256 << 10

// maxStall is how long a client may take to read a piece of a response. The client gets an extra millisecond per byte.
const maxStall = 5 * time.Minute

// longResponse is a response that is built and sent in pieces. Its buffers count against the daemon's memory limit for
// requests. It aborts if the client stops reading, because a stalled response may keep an old snapshot of the state in memory.
type longResponse struct {
	http.ResponseWriter
	ctx     context.Context //nolint:containedctx // it's the request's context
	begun   bool            // some of the body has been sent
	written int
	largest int // size of the largest piece
	held    int
	// borrowed is the number of buffers taken from the shared pool. own is the number counted as this request's memory; see ownPieces.
	borrowed, own int
}

// newLongResponse returns a response that writes to w. Call done at its end.
func newLongResponse(w http.ResponseWriter) *longResponse {
	l := &longResponse{ResponseWriter: w, ctx: context.Background()}
	for {
		switch outer := w.(type) {
		case *server.Writer:
			l.ctx = outer.Context()
			return l
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return l
		}
	}
}

// Write implements io.Writer. A failed write ends the response at once, so that the rest of the document isn't built for nothing.
func (l *longResponse) Write(p []byte) (int, error) {
	l.begun = true
	if l.written += len(p); l.written > server.Buffered {
		l.setDeadline(time.Now().Add(maxStall + time.Duration(len(p))*time.Millisecond))
	}
	n, err := l.ResponseWriter.Write(p)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	return n, nil
}

// setDeadline sets the write deadline to t. If the request has ended, it keeps the short deadline of server.InterruptWrites instead.
func (l *longResponse) setDeadline(t time.Time) {
	control := http.NewResponseController(l.ResponseWriter)
	if _ = control.SetWriteDeadline(t); l.ctx.Err() != nil {
		_ = control.SetWriteDeadline(server.LastWrite(l.ctx))
	}
}

// hold counts the given bytes as memory that the request uses, until the response is done.
func (l *longResponse) hold(bytes int) error {
	l.held += bytes
	return admit.From(l.ctx).Hold(int64(bytes))
}

// created accounts for the memory needed to build one piece of the response, given the piece's size. Only the largest
// piece so far counts, because the buffers are reused and never shrink. A piece larger than LargeObject needs several
// times its size, because it holds a single object that is decoded and encoded all at once.
func (l *longResponse) created(piece int) error {
	if piece <= l.largest {
		return nil
	}
	memory := func(n int) int { return min(2*n+6*max(0, n-LargeObject), maxDecoded) }
	more := memory(piece) - memory(l.largest)
	l.largest = piece
	return l.hold(more)
}

// measured is like created, but for a piece that was built only to find its size. It then lets other read requests run, as a write would.
func (l *longResponse) measured(piece int) error {
	if err := l.created(piece); err != nil {
		return err
	}
	t := admit.From(l.ctx)
	if class, seated := t.Seated(); seated && class == admit.Reads {
		return t.Resume(class)
	}
	return nil
}

// done releases the memory. It also clears the write deadline, because the handler may go on to write an event stream.
func (l *longResponse) done() {
	_ = l.hold(-l.held) // releasing can't fail
	lentPieces.Add(-int64(l.borrowed))
	if l.written > server.Buffered {
		l.setDeadline(time.Time{})
	}
}
