package rest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestOnlyServersCanNameAnotherAddress(t *testing.T) {
	t.Parallel()
	leader := httptest.NewServer(KeepAddress(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.RemoteAddr)
	}), []string{"new", "old"}))
	defer leader.Close()
	target := &url.URL{Scheme: "http", Host: leader.Listener.Addr().String()}
	for key, want := range map[string]string{"new": "192.0.2.7:9", "old": "192.0.2.7:9", "wrong": "127.0.0.1:"} {
		follower := KeepAddress(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := Forward(w, r, target, leader.Client().Transport); err != nil {
				t.Error(err)
			}
		}), []string{key})
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.RemoteAddr = "192.0.2.7:9"
		r.Header.Set(addressHeader, "192.0.2.66:1 00")
		r.Header.Set("Connection", addressHeader)
		follower.ServeHTTP(w, r)
		if !strings.HasPrefix(w.Body.String(), want) {
			t.Errorf("with the key %q, the leader sees %s, not %s", key, w.Body, want)
		}
	}
}
