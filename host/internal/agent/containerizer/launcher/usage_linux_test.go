package launcher

import (
	"os/exec"
	"testing"
)

// withoutFirstThread starts a process that uses 16 MiB, and returns its ID once its first thread has exited.
func withoutFirstThread(t *testing.T, python string) int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), python, "-c", `import ctypes, threading, time
memory = b"x" * (16 << 20)
def stay():
    while "zombie" not in open("/proc/self/status").read():
        time.sleep(0.001)
    print(flush=True)
    time.sleep(1000)
threading.Thread(target=stay).start()
ctypes.CDLL(None).pthread_exit(0)`)
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}

// A process keeps its memory after its first thread has exited.
func TestUsageWithoutFirstThread(t *testing.T) {
	t.Parallel()
	pid := withoutFirstThread(t, "/usr/bin/python3")
	if got := *treeUsage(pid, nil).MemRSSBytes; got < 16<<20 || got > 128<<20 {
		t.Errorf("it uses %d bytes, want a little more than 16 MiB", got)
	}
}
