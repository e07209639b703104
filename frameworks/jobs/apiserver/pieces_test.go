package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

type countedWrites struct {
	*httptest.ResponseRecorder
	writes int
}

func (c *countedWrites) Write(p []byte) (int, error) {
	c.writes++
	return c.ResponseRecorder.Write(p)
}

func runInPieces(w http.ResponseWriter, r *http.Request, gate *admit.Gate, next server.Handler) error {
	ticket, err := gate.Admit(r.Context(), admit.Reads, "team", 0)
	if err != nil {
		return err
	}
	return pieceRunner{Stall: time.Minute}.Run(w, r, ticket, next)
}

func TestSmallWritesAreCollected(t *testing.T) {
	t.Parallel()
	const size = 3*pieceSize + 1
	w, gate := &countedWrites{ResponseRecorder: httptest.NewRecorder()}, admit.New(admit.Defaults())
	err := runInPieces(w, httptest.NewRequest(http.MethodGet, "/", nil), gate, func(w http.ResponseWriter, _ *http.Request) error {
		for range size {
			_, _ = io.WriteString(w, ",")
		}
		return nil
	})
	if err != nil || w.writes != 4 || w.Body.Len() != size || gate.Stats().Bytes != 0 {
		t.Errorf("%d bytes in %d writes, error %v, gate %+v", w.Body.Len(), w.writes, err, gate.Stats())
	}
}

func TestShedResponseDoesNotLookWhole(t *testing.T) {
	t.Parallel()
	gate := admit.New(admit.Config{Memory: 1 << 20})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = runInPieces(w, r, gate, func(w http.ResponseWriter, r *http.Request) (err error) {
			for n := 0; err == nil; n++ {
				if n == 3 {
					_ = admit.From(r.Context()).Hold(2 << 20)
				}
				_, err = w.Write(make([]byte, pieceSize))
			}
			return nil
		})
	}))
	defer s.Close()
	answer, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if n, err := io.Copy(io.Discard, answer.Body); err == nil {
		t.Errorf("the response ends normally after %d bytes", n)
	}
}
