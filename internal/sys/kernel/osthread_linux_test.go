package kernel

import (
	"errors"
	"syscall"
	"testing"
)

// Go picks the thread, so the test tries many times.
func TestNeverTheFirstThread(t *testing.T) {
	t.Parallel()
	ran := errors.New("f has run")
	for range 1000 {
		thread := 0
		err := OnOwnThread(func() error { thread = syscall.Gettid(); return ran })
		if !errors.Is(err, ran) || thread == syscall.Getpid() {
			t.Fatalf("got %v from thread %d of process %d", err, thread, syscall.Getpid())
		}
	}
}
