package adhoc

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// An owner can leave a thousand failed containers behind, and choose what their errors quote.
func TestFailuresAreShort(t *testing.T) {
	t.Parallel()
	l := newLife()
	l.advance(containerizer.Failed{Message: "run " + strings.Repeat("\x01", 8<<10) + ": no such file"})
	if got := l.End().Failure; len(got) > 1100 || !strings.HasSuffix(got, ": no such file") {
		t.Errorf("got %d bytes that end with %q", len(got), got[len(got)-20:])
	}
}
