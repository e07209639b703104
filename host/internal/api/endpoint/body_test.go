package endpoint

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
)

// One principal's streams and calls can give the collector about 50 MiB to scan. Garbage is still freed before its next huge body is read.
func TestGarbageIsFreedInAFullHeap(t *testing.T) { // not parallel: it depends on the size of the heap
	pointers := make([]*byte, 48<<20/8)
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", bytes.NewReader(make([]byte, maxLong)))
	if _, err := NewCalls().readBody(r, nil, maxLong); err != nil {
		t.Fatal(err)
	}
	if runtime.ReadMemStats(&after); after.NumForcedGC == before.NumForcedGC {
		t.Error("the body was read without freeing garbage first")
	}
	runtime.KeepAlive(pointers)
}

// Older endpoints wrap a body in a call. Copying 16 MiB to make room for those few bytes would hold up the whole daemon.
func TestWrappedBodyFitsItsBuffer(t *testing.T) {
	t.Parallel()
	const announced, wrapping = 1 << 20, 100
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", bytes.NewReader(make([]byte, announced+wrapping)))
	if body, err := NewCalls().readBody(r, nil, announced); err != nil || cap(body) > announced*5/4 {
		t.Errorf("got a buffer of %d bytes for %d, and the error %v", cap(body), len(body), err)
	}
}
