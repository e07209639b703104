//go:build linux

package linux_test

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func itoa(n int) string { return strconv.Itoa(n) }

// descendants returns a process and all processes below it.
func descendants(t testing.TB, pid int) []int {
	t.Helper()
	out := []int{pid}
	threads, err := os.ReadDir("/proc/" + itoa(pid) + "/task")
	if err != nil {
		return nil
	}
	for _, thread := range threads {
		b, err := os.ReadFile("/proc/" + itoa(pid) + "/task/" + thread.Name() + "/children")
		if err != nil {
			continue
		}
		for _, f := range strings.Fields(string(b)) {
			child, err := strconv.Atoi(f)
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, descendants(t, child)...)
		}
	}
	return out
}

// alive reports whether a process is running. That's so until its last thread has ended.
func alive(pid int) bool {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) //nolint:errcheck // only polled
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return n <= 0 && (err == nil || errors.Is(err, unix.EINTR))
}
