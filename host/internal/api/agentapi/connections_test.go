package agentapi

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionsCountForAWhileAfterTheirEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c connections
		expectAfter := func(pause time.Duration, want int) {
			t.Helper()
			time.Sleep(pause)
			if got := c.count("a"); got != want || c.count("b") != 0 {
				t.Errorf("a has %d connections and b has %d, want %d and 0", got, c.count("b"), want)
			}
		}
		closeLong := c.open("a")
		c.open("a")()
		expectAfter(connectionLinger-time.Second, 2)
		expectAfter(time.Hour, 1)
		closeLong()
		expectAfter(connectionLinger+time.Second, 0)
		if len(c.counts) > 0 {
			t.Errorf("entries remain: %v", c.counts)
		}
	})
}
