//go:build linux

package image_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

func TestLocalhostIsPrivate(t *testing.T) {
	t.Parallel()
	var asked atomic.Int64
	local := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { asked.Add(1); http.NotFound(w, r) }))
	defer local.Close()
	target := strings.Replace(local.URL, "127.0.0.1", "localhost", 1)
	for how, handler := range map[string]http.Handler{
		"redirect": http.RedirectHandler(target, http.StatusFound),
		"realm": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("WWW-Authenticate", `Bearer realm="`+target+`"`)
			w.WriteHeader(http.StatusUnauthorized)
		}),
	} {
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.2:0")
		if err != nil {
			t.Fatal(err)
		}
		registry, host := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}, listener.Addr().String()
		registry.Start()
		t.Cleanup(registry.Close)
		for _, allowed := range [][]string{nil, {local.Listener.Addr().String()}} {
			s := open(t, t.TempDir(), func(c *image.Config) {
				c.Sources.Insecure, c.Sources.Redirects = []string{host}, map[string][]string{host: allowed}
			})
			_, err := pullNow(t, s, image.Request{Name: host + "/app"})
			if allowed == nil {
				mustFail(t, how, err, "allowed_redirects")
			}
			if n := asked.Swap(0); (n > 0) != (allowed != nil) {
				t.Errorf("%s, with %q allowed: localhost got %d requests: %v", how, allowed, n, err)
			}
		}
	}
}
