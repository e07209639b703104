package proxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// repeating is an endless body. Its pieces have these lengths, again and again.
type repeating struct {
	lengths []int
	read    int
}

func (r *repeating) Read([]byte) (int, error) {
	r.read++
	return r.lengths[r.read%len(r.lengths)], nil
}

func TestShortPiecesOfUploadsWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, buffer := New(Config{Control: auth.NewControl(nil)}), make([]byte, 32<<10)
		// send returns how long a body's pieces take on the fake clock.
		send := func(name string, pieces int, lengths ...int) time.Duration {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1", io.NopCloser(&repeating{lengths: lengths}))
			body, began := p.outgoing(t.Context(), auth.Principal{Name: name}, r).Body, time.Now()
			for range pieces {
				if _, err := body.Read(buffer); err != nil {
					t.Fatal(err)
				}
			}
			return time.Since(began)
		}
		if took := send("mallory", 3000, 1); took < 2*time.Second {
			t.Errorf("3,000 single bytes took only %v", took)
		}
		if send("mallory", 100, 1) == 0 {
			t.Error("a new request got around the limit")
		}
		if took := send("alice", 100, 1); took > 0 {
			t.Errorf("another principal waited for %v", took)
		}
		if took := send("alice", 30_000, 16<<10, 16<<10, 10); took > 0 {
			t.Errorf("a bulk transfer waited for %v", took)
		}
	})
}
