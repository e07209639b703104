package image

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// The agent reads its mounts from /proc/self, which describes its first thread. Go picks the thread, so the test tries several times.
func TestTryingOverlayKeepsTheAgentsMounts(t *testing.T) { //nolint:paralleltest // other tests would keep the first thread busy
	before, err := os.Readlink("/proc/thread-self/ns/mnt")
	if err != nil {
		t.Fatal(err)
	}
	for range 30 {
		_ = TryOverlay(t.TempDir()) // whether it works doesn't matter
		if now, err := os.Readlink("/proc/self/ns/mnt"); now != before {
			t.Fatalf("the process has moved from %s to %s (%v)", before, now, err)
		}
	}
}

// Without a free descriptor, there's no telling whether a pull has locked a folder. Files that can never be locked still count as idle.
func TestTryLockAfterErrors(t *testing.T) { //nolint:paralleltest // the limit is for the whole process
	dir := t.TempDir()
	var limit syscall.Rlimit
	if err := errors.Join(os.Symlink(".", dir+"/link"), syscall.Mknod(dir+"/socket", syscall.S_IFSOCK|0o600, 0), syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"missing", "link", "socket"} {
		if _, idle := tryLock(dir + "/" + name); !idle {
			t.Errorf("%s is in use", name)
		}
	}
	err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max})
	_, idle := tryLock(dir)
	if err := errors.Join(err, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)); err != nil || idle {
		t.Errorf("without descriptors, idle is %t: %v", idle, err)
	}
}
