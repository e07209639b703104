//go:build linux

package promises

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func TestMain(m *testing.M) { cluster.Main(m) }

// says returns the output of a command, which must have succeeded and printed the texts.
func says(t *testing.T, r cluster.Result, texts ...string) string {
	t.Helper()
	for _, text := range append(texts, "") {
		if r.Status != 0 || !strings.Contains(r.Stdout, text) {
			t.Fatalf("want success and %q, got %s", text, r)
		}
	}
	return r.Stdout
}

func jobCommand(s *cluster.Jobs, args ...string) cluster.Result {
	return cluster.Command(s.T, "mezzo", append([]string{"job", "--scheduler", s.Address}, args...)...)
}

// object decodes a JSON object.
func object(t *testing.T, text []byte) (members map[string]json.RawMessage) {
	t.Helper()
	recorded.Must(t, json.Unmarshal(text, &members))
	return members
}
