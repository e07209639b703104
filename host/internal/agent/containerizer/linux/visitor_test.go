//go:build linux && !cgroups2

package linux_test

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// lockInput leaves a process behind that keeps the input locked. It ends when there is a file named end.
const lockInput = `exec /usr/bin/python3 -Sc '
import os, socket, time
full, unread = socket.socketpair()
try:
	while True: full.send(bytes(4096), socket.MSG_DONTWAIT)
except BlockingIOError: pass
pipe = os.open("/dev/stdin", os.O_RDWR)
os.write(pipe, b"x")
if os.fork() == 0:
	os.setsid(); os.close(1); os.close(2)
	os.splice(pipe, full.fileno(), 1)
while not os.path.exists("end"): time.sleep(0.01)'`

// hasThread reports whether a process has a thread whose given file in /proc contains text.
func hasThread(pid int, file, text string) bool {
	all, _ := filepath.Glob("/proc/" + itoa(pid) + "/task/*/" + file)
	return slices.ContainsFunc(all, func(path string) bool {
		b, _ := os.ReadFile(path)
		return strings.Contains(string(b), text)
	})
}

// A visitor that can't exit keeps its memory, so its session must keep counting toward the principal's limits.
func TestSessionLastsAsLongAsItsVisitor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("task", "sleep 1000"))
	visitor, holder := r.launch(debug("task", "session", lockInput)), 0
	until(t, "the lock", func() bool {
		for _, pid := range descendants(t, visitor) {
			if hasThread(pid, "syscall", itoa(syscall.SYS_SPLICE)+" 0x") {
				holder = pid
			}
		}
		return holder != 0
	})
	if err := os.WriteFile(r.sandbox("task")+"/end", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	until(t, "the visitor waits for the lock", func() bool { return hasThread(visitor, "status", "State:\tD") })
	r.runToEnd(r.shell("other", "sleep 0.2")) // give a wrong report time to arrive
	if status, _ := r.c.Status(t.Context(), []string{"session"}); status["session"].Pid != visitor {
		t.Error("the session has ended, but its visitor hasn't")
	}
	if err := syscall.Kill(holder, syscall.SIGKILL); err != nil || r.end("session") != 0 {
		t.Errorf("the session didn't end cleanly: %v", err)
	}
}

// mezzo-init collects its garbage after some requests. That must not close the visitor's connection to the agent.
func TestBusySessionEndsWithTheAgent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("task", "sleep 1000"))
	visitor := r.launch(debug("task", "session", "sleep 1000"))
	for range 100 {
		r.input("session").Close()
	}
	if err := r.c.Close(); err != nil {
		t.Fatal(err)
	}
	defer r.start()
	until(t, "the end of the visitor", func() bool { return !alive(visitor) })
}

// takeID starts a process group with the ID in its argument. When its input ends, it prints the wait status of the group's leader.
const takeID = `
import ctypes, os, signal, sys
wanted = ctypes.c_int(int(sys.argv[1]))
args = (ctypes.c_uint64 * 10)(0, 0, 0, 0, signal.SIGCHLD, 0, 0, 0, ctypes.addressof(wanted), 1)
if ctypes.PyDLL(None).syscall(435, args, 80) == 0: # clone3
	os.setsid(); os.write(1, b"ready\n"); os.read(0, 1); os._exit(0)
print(os.wait()[1])`

// A session outlasts its command as long as its client doesn't read. By then, another task's process may have the command's ID.
func TestSessionSparesTheNextOwnerOfItsID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("task", "sleep 1000"))
	visitor := r.launch(debug("task", "session", "head -c 900000 /dev/zero; read line"))
	command := descendants(t, visitor)[1]
	if err := r.input("session").End(); err != nil {
		t.Fatal(err)
	}
	until(t, "the end of the command", func() bool { return syscall.Kill(command, 0) != nil })
	other := exec.Command("/usr/bin/python3", "-Sc", takeID, itoa(command))
	in, _ := other.StdinPipe()
	out, _ := other.StdoutPipe()
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer other.Wait()
	defer in.Close()
	expect(t, out, "ready\n")
	r.c.Destroy(t.Context(), "session")
	r.end("session")
	in.Close()
	if status, _ := io.ReadAll(out); string(status) != "0\n" {
		t.Errorf("the other process has the wait status %s", status)
	}
}

// A guest is its command's process, which can keep running after its first thread has exited.
func TestEnterGuestWithoutFirstThread(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.group("group"))
	r.launch(r.nested("group", "task", `exec /usr/bin/python3 -Sc '
import ctypes, socket, threading, time
server = socket.create_server(("127.0.0.1", 0))
def stay():
	while "zombie" not in open("/proc/self/status").read(): time.sleep(0.01)
	with open("port", "w") as f: print(server.getsockname()[1], file=f)
	time.sleep(1000)
threading.Thread(target=stay).start()
ctypes.CDLL(None).pthread_exit(0)'`))
	check := containerizer.Probe{Kind: containerizer.ProbeTCP}
	until(t, "the end of the first thread", func() bool {
		b, _ := os.ReadFile(r.sandbox("task") + "/port")
		_, err := fmt.Sscanf(string(b), "%d\n", &check.Port)
		return err == nil
	})
	r.c.Probe(t.Context(), "task", check)
	if e := want[containerizer.Probed](r, "task"); e.Outcome != containerizer.ProbeAnswered {
		t.Errorf("the check: %+v", e)
	}
	if got := r.exec(debug("task", "session", "cat port")); got != fmt.Sprintln(check.Port) {
		t.Errorf("the session prints %q, want %d", got, check.Port)
	}
}
