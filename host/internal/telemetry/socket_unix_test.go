//go:build unix

package telemetry

import (
	"encoding/json"
	"os"
	"strings"
	"syscall"
	"testing"
)

// A daemon keeps working while journald doesn't read. Afterward, its log has only whole lines, and says how many are missing.
func TestFullSocket(t *testing.T) {
	t.Parallel()
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(ends[1])
	stderr := os.NewFile(uintptr(ends[0]), "stderr")
	defer stderr.Close()
	// With such a small buffer, the kernel splits lines.
	if err := syscall.SetsockoptInt(ends[0], syscall.SOL_SOCKET, syscall.SO_SNDBUF, 4096); err != nil {
		t.Fatal(err)
	}
	l, err := OpenLog(stderr, LogConfig{Format: "json"})
	if err != nil {
		t.Fatal(err)
	}
	var text []byte
	read := func() {
		buffer := make([]byte, 1<<20)
		n, _, _ := syscall.Recvfrom(ends[1], buffer, syscall.MSG_DONTWAIT)
		text = append(text, buffer[:max(n, 0)]...)
	}
	const flood, after = 100, 5
	long := strings.Repeat("x", longestText)
	for range flood {
		l.Info("flood", "a", long, "b", long, "c", long)
	}
	for range after {
		read()
		l.Info("after")
	}
	read()

	count := map[string]int{}
	for line := range strings.Lines(string(text)) {
		var record struct {
			Msg   string
			Lines int
		}
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			t.Fatalf("%v in %.100q", err, line)
		}
		count[record.Msg]++
		count["missing"] += record.Lines
	}
	if count["missing"] == 0 || count["after"] == 0 || count["flood"]+count["missing"]+count["after"] != flood+after {
		t.Errorf("the log has %v", count)
	}
}
