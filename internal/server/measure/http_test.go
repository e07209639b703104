package measure

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestLongAcceptIsIgnored(t *testing.T) {
	t.Parallel()
	const protobuf = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited"
	for accept, want := range map[string]string{
		protobuf: "application/vnd.google.protobuf",
		protobuf + strings.Repeat(",a/b;q=0.1", maxAccept/10): "text/plain",
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.Header.Set("Accept", accept)
		Handler(prometheus.NewRegistry()).ServeHTTP(w, r)
		if got := w.Header().Get("Content-Type"); !strings.HasPrefix(got, want) {
			t.Errorf("with %d bytes of Accept, got %q, want %q", len(accept), got, want)
		}
	}
}
