package endpoint

import (
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"testing/synctest"
)

// unread is a response whose writes wait until the channel is closed.
type unread struct {
	http.ResponseWriter
	until <-chan struct{}
}

func (u unread) Write(p []byte) (int, error) {
	if len(p) > 10 { // gzip's header fits into any buffer
		<-u.until
	}
	return len(p), nil
}

func TestShortResponsesWaitWithoutCompressor(t *testing.T) { //nolint:paralleltest // it measures the heap
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc >> 20)
	}
	synctest.Test(t, func(t *testing.T) {
		r, before := httptest.NewRequest(http.MethodGet, "/", nil), heap()
		r.Header.Set("Accept-Encoding", "gzip")
		for range 40 {
			go func() {
				_ = Respond(unread{httptest.NewRecorder(), t.Context().Done()}, r, TypeJSON, func(w io.Writer) error {
					_, err := w.Write(make([]byte, 2*compressAbove))
					return err
				})
			}()
		}
		synctest.Wait()
		if grown := heap() - before; grown > 10 {
			t.Errorf("the responses take %d MB", grown)
		}
	})
}
