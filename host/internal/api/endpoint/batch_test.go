package endpoint

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

func TestBatches(t *testing.T) {
	t.Parallel()
	// Each of two principals has a first request, and a batch of four. If they can't share, that's one more in vain.
	for size, want := range map[int]int64{10: 4, maxShared + 1: 12} {
		synctest.Test(t, func(t *testing.T) {
			var bs Batches
			var computed atomic.Int64
			var all sync.WaitGroup
			body := make([]byte, size)
			for i := range 10 {
				all.Go(func() {
					w, who := &httptest.ResponseRecorder{}, auth.Principal{Name: "a", Groups: []string{strconv.Itoa(i % 2)}}
					r := httptest.NewRequest(http.MethodGet, "/state", nil)
					err := bs.Serve(w, r, who, "", func(w http.ResponseWriter) error {
						computed.Add(1)
						time.Sleep(time.Millisecond)
						return Respond(w, r, who.Groups[0], func(out io.Writer) error { _, err := out.Write(body); return err })
					})
					if got := w.Header().Get("Content-Type"); err != nil || got != who.Groups[0] {
						t.Errorf("group %s got the response for %q: %v", who.Groups, got, err)
					}
				})
			}
			all.Wait()
			if computed.Load() != want || bs.used.Load() != 0 || len(bs.latest) != 0 {
				t.Errorf("%d bytes: computed %d times, want %d; %d bytes are left", size, computed.Load(), want, bs.used.Load())
			}
		})
	}
}

// Thousands of requests can wait, and a quoted parameter is many times as long as the request.
func TestBatchesKeepNoParameters(t *testing.T) {
	t.Parallel()
	bs := &Batches{}
	_ = bs.Serve(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), auth.Anonymous, string(make([]byte, 1000)), func(http.ResponseWriter) error {
		for key := range bs.latest {
			if len(key) > 100 {
				t.Errorf("a request keeps a key of %d bytes", len(key))
			}
		}
		return nil
	})
}
