package endpoint

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/api/document"
)

func TestLongCallbackIsRefused(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?jsonp="+strings.Repeat("a", 129), nil)
	if err := Document(httptest.NewRecorder(), r, func(*document.Writer) {}); err == nil || !strings.Contains(err.Error(), "jsonp") {
		t.Errorf("got %v", err)
	}
}
