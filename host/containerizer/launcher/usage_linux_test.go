package launcher

import (
	"os/exec"
	"testing"
)

// A process keeps its memory after its first thread has exited.
func TestUsageWithoutFirstThread(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", `import ctypes, threading, time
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
	if got := *treeUsage(cmd.Process.Pid, nil).MemRSSBytes; got < 16<<20 || got > 128<<20 {
		t.Errorf("it uses %d bytes, want a little more than 16 MiB", got)
	}
}
