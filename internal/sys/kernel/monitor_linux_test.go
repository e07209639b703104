package kernel

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// CalmMonitor relies on the order in which Go starts its threads. The monitor is the only one that never runs a goroutine.
func TestCalmMonitor(t *testing.T) { //nolint:paralleltest // it needs all idle threads
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, for CAP_SYS_NICE")
	}
	Reserve() // so that the monitor starts no threads, which would inherit its slack
	CalmMonitor()
	var calm []string
	threads, _ := filepath.Glob("/proc/self/task/*")
	for _, thread := range threads {
		id := filepath.Base(thread)
		if slack, _ := os.ReadFile("/proc/" + id + "/timerslack_ns"); string(slack) == "500000\n" {
			calm = append(calm, id)
		}
	}
	if len(calm) != 1 {
		t.Fatalf("the calm threads are %v, want one", calm)
	}
	var started, ended sync.WaitGroup
	started.Add(len(threads))
	for range threads {
		ended.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			if strconv.Itoa(syscall.Gettid()) == calm[0] {
				t.Error("the calm thread runs goroutines")
			}
			started.Done()
			started.Wait()
		})
	}
	ended.Wait()
}
