//go:build unix

package launcher

import (
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A nested launch holds the launcher's lock while it waits for its parent's. So a signal, which holds that, must not need the former.
func TestSignalDuringNestedLaunch(t *testing.T) {
	t.Parallel()
	l := &Launcher{closed: true} // so that nothing is really sent
	c := &container{phase: running, process: &process{launcher: l}}
	l.mu.Lock()
	defer l.mu.Unlock()
	sent := make(chan error, 1)
	go func() { sent <- c.signal(isolator.SignalRequest{Signal: int(syscall.SIGTERM)}) }()
	select {
	case err := <-sent:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the signal waits for the launcher's lock")
	}
}
