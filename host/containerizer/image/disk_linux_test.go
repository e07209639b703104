package image

import (
	"os"
	"testing"
)

// The agent reads its mounts from /proc/self, which describes its first thread. Go picks the thread, so the test tries several times.
func TestTryingOverlayKeepsTheAgentsMounts(t *testing.T) { //nolint:paralleltest // other tests would keep the first thread busy
	before, err := os.Readlink("/proc/thread-self/ns/mnt")
	if err != nil {
		t.Fatal(err)
	}
	for range 30 {
		_ = tryOverlay(t.TempDir()) // whether it works doesn't matter
		if now, err := os.Readlink("/proc/self/ns/mnt"); now != before {
			t.Fatalf("the process has moved from %s to %s (%v)", before, now, err)
		}
	}
}
