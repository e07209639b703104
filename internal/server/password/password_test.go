package password

import (
	"encoding/base64"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestGuessSuspendsOnlyItsOwnEntry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		basic := func(text string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(text)) }
		g, alice, bob, long := NewGuard(10), basic("alice:right"), basic("bob:right"), basic("alice:"+strings.Repeat("x", Long))
		for _, credentials := range []string{alice, bob, long} {
			g.Accepted("here", credentials)
		}
		g.Accepted("there", alice)
		if !g.Allows("here", alice) || g.Allows("here", basic("alice:wrong")) {
			t.Error("the guard doesn't know the password")
		}
		if g.Accepted("here", alice); g.Allows("here", alice) {
			t.Error("the cache may confirm the next guess")
		}
		if !g.Allows("there", alice) || !g.Allows("here", bob) || !g.Allows("here", long) || !g.Allows("here", "Bearer token") {
			t.Error("the guess affects other credentials")
		}
		if time.Sleep(doubtTime); !g.Allows("here", alice) {
			t.Error("the guess is never forgotten")
		}
	})
}
