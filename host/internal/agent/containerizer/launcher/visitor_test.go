//go:build unix

package launcher

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Decoding a note can be slow, so a principal's checks and sessions go one at a time. Other principals don't wait for them.
func TestNotesAreDecodedInTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, next := &Launcher{}, make(chan struct{})
		var decoded atomic.Int64
		decode := func(principal, text string) {
			if _, done, err := l.decodeInTurn(t.Context(), &container{record: record{Principal: principal}}, []byte(text)); err == nil {
				defer done()
				decoded.Add(1)
				<-next
			}
		}
		defer close(next)
		decode("mallory", "{") // a failure must end the turn
		for range visitsAtOnce {
			go decode("mallory", "{}")
		}
		expectCount(t, "notes of one principal", &decoded, 1)
		next <- struct{}{}
		expectCount(t, "after the first is done", &decoded, 2)
		go decode("shop", "{}")
		expectCount(t, "with another principal's", &decoded, 3)
		time.Sleep(noteTurn)
		expectCount(t, "after the second got stuck", &decoded, 4)
	})
}
