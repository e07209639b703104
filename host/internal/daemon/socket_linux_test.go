package daemon

import (
	"strings"
	"testing"
)

func TestSocketForAgentsHasAShortPath(t *testing.T) {
	t.Parallel()
	if long := agentSocket("/" + strings.Repeat("long/", 100)); len(long) > 100 {
		t.Errorf("%s is too long for a socket", long)
	}
}
