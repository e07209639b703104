//go:build unix

package launcher

import (
	"os"
	"path/filepath"
	"testing"
)

// Removing another sandbox also removes the empty folders above it. That doesn't prevent a new one there.
func TestSandboxWhileFoldersGo(t *testing.T) {
	t.Parallel()
	root, stop, stopped := t.TempDir(), make(chan struct{}), make(chan struct{})
	above := filepath.Join(root, "frameworks", "f", "runs")
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
			}
			for dir := above; dir != root; dir = filepath.Dir(dir) {
				_ = os.Remove(dir) // it may be in use
			}
		}
	}()
	for range 2000 {
		path := filepath.Join(above, "c")
		if err := makeSandbox(path, nil); err != nil {
			t.Error(err)
			break
		}
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	<-stopped
}
