package durable

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
)

// Until the process exits, some of the agent is still running, so no other agent may start. The test isn't parallel, because it would
// keep the files of other tests open.
func TestCloseForExitKeepsTheLock(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	s.CloseForExit()
	if err := s.Deleted(persistent.Folder{Path: "volume"}); err == nil {
		t.Error("the store can still be changed")
	}
	if _, err := Open(dir); !errors.Is(err, ErrInUse) {
		t.Errorf("Open = %v, want ErrInUse", err)
	}
}

// /proc/self/fd shows the files of the first thread, so that one must not get the copies. Go picks the thread, so the test tries many times.
func TestProcShowsNewFilesAfterTheCopy(t *testing.T) {
	for range 50 {
		if !copyFilesToIdleThread() {
			t.Fatal("the files weren't copied")
		}
		time.Sleep(time.Millisecond) // lets this goroutine change threads
	}
	f, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got, err := os.Readlink(fmt.Sprint("/proc/self/fd/", f.Fd())); got != f.Name() {
		t.Errorf("the descriptor of %s leads to %q, %v", f.Name(), got, err)
	}
}
