package endpoint

import (
	"context"
	"net/http"
	"runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/turn"
)

const (
	// unpaced is how many bytes of a response are created before it has to take turns with those of other principals.
	unpaced = 1 << 20
	// These limit the wait for a turn, because whoever has it may be waiting for the authorizer. The longer one is for the principal's own
	// responses.
	maxTurnWait    = 50 * time.Millisecond
	maxOwnTurnWait = time.Second
)

// MaxDecoding returns how many of a principal's requests may decode stored tasks at a time. That's half of the CPUs, but at most four:
// each task can take megabytes, and a principal's memory must not grow with the machine.
func MaxDecoding() int { return min(max(1, runtime.GOMAXPROCS(0)/2), 4) }

// Pacer limits long responses to half of the CPUs, where they take turns piece by piece. The same limit applies to each principal's responses
// of any length, because even a short one can be expensive. While all CPUs are busy, Go looks at the network only every 10 ms, and each step
// of a launch would wait that long. A response that waits for its client has no turn.
type Pacer struct {
	long chan struct{}
	own  turn.Lines
}

// NewPacer returns a Pacer.
func NewPacer() *Pacer { return &Pacer{long: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))} }

// Pace returns a writer for a response to who. Callers without a name wait for each other only if their responses are long.
func (p *Pacer) Pace(w http.ResponseWriter, who auth.Principal) *PacedWriter {
	return &PacedWriter{ResponseWriter: w, pacer: p, principal: who.Name}
}

// PacedWriter is a response that takes turns between Begin and End.
type PacedWriter struct {
	http.ResponseWriter

	pacer     *Pacer
	principal string
	begun     bool
	created   int
	holds     bool   // a turn among the long responses
	leaveOwn  func() // nil unless it has a turn among those of its principal
}

// Begin waits for the first turn.
func (w *PacedWriter) Begin() {
	w.begun = true
	w.progress(0)
}

// End ends the last turn. It may be called more than once.
func (w *PacedWriter) End() {
	w.begun = false
	w.release()
}

// Write implements io.Writer.
func (w *PacedWriter) Write(p []byte) (int, error) {
	w.release()
	defer w.progress(len(p))
	return w.ResponseWriter.Write(p)
}

// FlushError is for http.ResponseController.
func (w *PacedWriter) FlushError() error {
	w.release()
	defer w.progress(0)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *PacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// progress ends a turn in which n bytes were created, and waits for the next one.
func (w *PacedWriter) progress(n int) {
	if w.release(); !w.begun {
		return
	}
	if w.principal != "" {
		ctx, cancel := context.WithTimeout(context.Background(), maxOwnTurnWait)
		w.leaveOwn, _ = w.pacer.own.Take(ctx, w.principal, cap(w.pacer.long))
		cancel()
	}
	if w.created += n; w.created < unpaced {
		return
	}
	runtime.Gosched()
	select {
	case w.pacer.long <- struct{}{}:
		w.holds = true
	case <-time.After(maxTurnWait):
	}
}

func (w *PacedWriter) release() {
	if w.holds {
		w.holds = false
		<-w.pacer.long
	}
	if w.leaveOwn != nil {
		w.leaveOwn()
		w.leaveOwn = nil
	}
}

// progressOf returns the function to call for bytes that were created for w, but not written.
func progressOf(w http.ResponseWriter) func(int) {
	if paced, ok := w.(*PacedWriter); ok {
		return paced.progress
	}
	return func(int) {}
}
