package follower

import (
	"os"
	"os/signal"
	"testing"
)

// The runtime creates its channels for signals at their first use, which must not be inside a synctest bubble.
func TestMain(m *testing.M) {
	first := make(chan os.Signal, 1)
	signal.Notify(first, os.Interrupt)
	signal.Stop(first)
	m.Run()
}
