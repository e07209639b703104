//go:build unix

package launcher

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A tail waits while another one of its principal reads, but not for one that hangs. Other principals don't wait, and neither does Close.
func TestTailsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, sandbox := &Launcher{ctx: t.Context()}, t.TempDir()
		if err := os.WriteFile(filepath.Join(sandbox, "stdout"), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		var read, closed atomic.Int64
		follow := func(principal string) *tail {
			output, err := l.openTail(l.newContainer("id", record{Principal: principal, Heritage: heritage{Sandbox: sandbox}}), "stdout", true)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { output.Close() })
			go func() {
				n, err := output.Read(make([]byte, 1))
				if read.Add(int64(n)); errors.Is(err, os.ErrClosed) {
					closed.Add(1)
				}
			}()
			return output
		}
		if _, err := l.tailing.takeBriefly(t.Context(), l.newContainer("hangs", record{Principal: "mallory"}), 1, tailTurn); err != nil {
			t.Fatal(err)
		}
		follow("mallory")
		leaving := follow("mallory")
		expectCount(t, "mallory's reads", &read, 0)
		follow("shop")
		expectCount(t, "reads with shop's", &read, 1)
		leaving.Close()
		expectCount(t, "interrupted reads", &closed, 1)
		time.Sleep(tailTurn)
		expectCount(t, "reads after the turn", &read, 2)
	})
}
