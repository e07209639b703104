//go:build linux || windows

package cluster

import (
	"testing"
	"time"
)

// Timeout is how long tests wait for something that should happen soon. It is generous, since the machine may be busy.
const Timeout = 40 * time.Second

// Eventually retries a check until it returns nil. After Timeout it fails the test with the last error.
func Eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	Within(t, Timeout, what, check)
}

// Within is like Eventually, but with another time limit.
func Within(t testing.TB, limit time.Duration, what string, check func() error) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(20 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: not within %v: %v", what, limit, err)
		}
	}
}
