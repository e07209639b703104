package cli

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// If an authenticator is down, people shouldn't look for a mistake in their credentials.
func TestWhoamiTellsOutageFromWrongCredentials(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]int{
		`{"required": true, "problem": "the reason", "unavailable": true}`: http.StatusServiceUnavailable,
		`{"required": true, "problem": "the reason"}`:                      http.StatusUnauthorized,
	} {
		master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) }))
		defer master.Close()
		var out strings.Builder
		root, _ := NewRoot(newWhoami)
		root.SetOut(&out)
		root.SetArgs([]string{"whoami", "--master", master.URL})
		err := root.ExecuteContext(t.Context())
		if got, ok := errors.AsType[*leader.StatusError](err); !ok || got.Status != want || got.Text != "the reason" || out.Len() > 0 {
			t.Errorf("%s: got %v and the output %q, want status %d", answer, err, &out, want)
		}
	}
}
