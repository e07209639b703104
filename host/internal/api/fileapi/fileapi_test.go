package fileapi

import (
	"context"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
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

// A download waits behind its own principal's downloads, but not behind other principals'. That holds even after its client has
// shut down its side of the connection, which ends the request's context.
func TestDownloadsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		files := Reader{Reading: endpoint.NewAllowance(8), Downloads: endpoint.NewAllowance(1)}
		var halfClose context.CancelFunc
		files.Open = func(context.Context, auth.Principal, string) (*os.File, fs.FileInfo, error) {
			halfClose()
			f, err := os.Open("fileapi.go")
			if err != nil {
				return nil, nil, err
			}
			info, err := f.Stat()
			return f, info, err
		}
		leave, _ := files.Downloads.Admit(t.Context(), auth.Principal{Name: "busy"})
		ended := make(chan string, 2)
		for _, name := range []string{"busy", "other"} {
			ctx, cancel := context.WithCancel(t.Context())
			halfClose = cancel
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/?path=/a", nil)
				if err := files.Download(w, r, auth.Principal{Name: name}); err != nil || w.Body.Len() == 0 {
					t.Errorf("%s got %d bytes and error %v", name, w.Body.Len(), err)
				}
				ended <- name
			}()
			synctest.Wait()
		}
		leave()
		if first, _ := <-ended, <-ended; first != "other" {
			t.Errorf("the download of %s didn't wait", first)
		}
	})
}
