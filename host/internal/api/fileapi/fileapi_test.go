package fileapi

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func TestSeveralRangesAreIgnored(t *testing.T) {
	t.Parallel()
	f, err := os.Open("fileapi.go")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	for ranges, want := range map[int]int{1: http.StatusPartialContent, 2: http.StatusOK} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.Header.Set("Range", "bytes=0-0"+strings.Repeat(",0-0", ranges-1))
		if err := send(w, r, f, info); err != nil || w.Code != want {
			t.Errorf("%d ranges: got status %d and error %v, want %d", ranges, w.Code, err, want)
		}
	}
}
