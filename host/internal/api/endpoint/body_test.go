package endpoint

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// A list of a million empty strings takes far more memory than its text.
func TestSizeOfStrings(t *testing.T) {
	t.Parallel()
	body := []byte(`{"type":"REVIVE","revive":{"roles":[` + list(1_000_000, `""`) + `]}}`)
	if size, err := decodedSize(JSON, body, &scheduler.Call{}); err != nil || size < 30<<20 {
		t.Errorf("got %d bytes, %v; want more than 30 MiB", size, err)
	}
}

// A body of 3 MB that would take 250 MB in memory is refused.
func TestBodiesOfEmptyMessages(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"type":"ACCEPT","accept":{"operations":[`+list(1_000_000, "{}")+`]}}`))
	r.Header.Set("Content-Type", TypeJSON)
	_, err := NewCalls().Read(r, auth.Anonymous, &scheduler.Call{})
	if answer, ok := errors.AsType[*Error](err); !ok || answer.Status != http.StatusRequestEntityTooLarge {
		t.Fatalf("got %v, want a 413", err)
	}
}
