package endpoint_test

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
)

// Responses share a compressor, but no data may leak between them.
func TestCompressedResponsesStayApart(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	for client := range 4 {
		all.Go(func() {
			for n := range 10 {
				want := strings.Repeat(fmt.Sprint(client, "-", n, " "), 1000)
				if got, err := compressed(want); err != nil || got != want {
					t.Errorf("got %.20q, %v; want %.20q", got, err, want)
				}
			}
		})
	}
	all.Wait()
}

// compressed sends a text and returns what the client decodes.
func compressed(text string) (string, error) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Accept-Encoding", "gzip")
	err := endpoint.Respond(w, r, "text/plain", func(out io.Writer) error {
		_, err := io.WriteString(out, text)
		return err
	})
	zip, invalid := gzip.NewReader(w.Body)
	if err := errors.Join(err, invalid); err != nil {
		return "", err
	}
	got, err := io.ReadAll(zip)
	return string(got), err
}
