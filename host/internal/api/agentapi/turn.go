package agentapi

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// turnWriter holds its principal's turn, and gives it up during each write.
type turnWriter struct {
	http.ResponseWriter

	take    func() (release func(), err error)
	release func()
}

// inTurn waits until no other listing of the principal is working. Otherwise a few listings of a large folder would take all CPUs
// of the machine. One that waits for its client doesn't count. The caller must write to the result, and call end.
func (e *Endpoints) inTurn(w http.ResponseWriter, r *http.Request, who auth.Principal) (*turnWriter, error) {
	t := &turnWriter{ResponseWriter: w, take: func() (func(), error) { return e.listing.Admit(r.Context(), who) }}
	return t, t.resume()
}

func (t *turnWriter) resume() (err error) {
	t.release, err = t.take()
	return err
}

func (t *turnWriter) end() {
	if t.release != nil {
		t.release()
	}
}

// Write implements http.ResponseWriter.
func (t *turnWriter) Write(b []byte) (int, error) {
	t.end()
	n, err := t.ResponseWriter.Write(b)
	if err != nil {
		return n, err
	}
	return n, t.resume()
}

// Unwrap returns the real writer, also for http.ResponseController.
func (t *turnWriter) Unwrap() http.ResponseWriter { return t.ResponseWriter }
