package uploaduri

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

const content = "the content of an upload"

// fetch downloads from three schedulers, which all have the same handler.
func fetch(t *testing.T, serve http.HandlerFunc) (string, error) {
	t.Helper()
	l := Link{Team: "ml", Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content))), Holder: "agent", Token: "token"}
	for range 3 {
		server := httptest.NewServer(serve)
		defer server.Close()
		l.Schedulers = append(l.Schedulers, server.URL)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, l.String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := Transport{&http.Transport{}}.RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	return string(got), err
}

func TestGoesOnWithTheNextScheduler(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	got, err := fetch(t, func(w http.ResponseWriter, r *http.Request) {
		if _, token, _ := r.BasicAuth(); token != "token" || !strings.HasPrefix(r.URL.Path, "/uploads/ml/sha256:") {
			t.Errorf("asked for %s with %q", r.URL, token)
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(content)))
		switch requests.Add(1) {
		case 1:
			fmt.Fprint(w, content[:7])
		case 2:
			http.Error(w, "busy", http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, content)
		}
	})
	if got != content || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestWrongOrMissingContent(t *testing.T) {
	t.Parallel()
	for want, status := range map[string]int{"doesn't match its digest": http.StatusOK, "send it again": http.StatusGone} {
		_, err := fetch(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "something else", status) })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
