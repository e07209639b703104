package endpoint

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
)

func TestLongCallbackIsRefused(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?jsonp="+strings.Repeat("a", 129), nil)
	if err := Document(httptest.NewRecorder(), r, func(*document.Writer) {}); err == nil || !strings.Contains(err.Error(), "jsonp") {
		t.Errorf("got %v", err)
	}
}

// gone is a response whose client has hung up.
type gone struct{ http.ResponseWriter }

func (gone) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// A response gives up its turn only when it writes. If it continued after its client left, it would keep the turn until it was done.
func TestDocumentEndsWhenItsClientHangsUp(t *testing.T) {
	t.Parallel()
	pieces := 0
	defer func() {
		if x := recover(); x != any(http.ErrAbortHandler) || pieces > 1 {
			t.Errorf("the response ended with %v after %d pieces", x, pieces)
		}
	}()
	_ = Document(gone{httptest.NewRecorder()}, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil), func(d *document.Writer) {
		for ; pieces < 10; pieces++ {
			d.Str("", strings.Repeat("x", pieceSize))
		}
	})
}
