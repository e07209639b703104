//go:build linux && !cgroups2

package linux_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/internal/sys/plainfile"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func (r *rig) input(id string) containerizer.Input {
	r.t.Helper()
	in, err := r.c.Input(r.t.Context(), id)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = in.Close() })
	return in
}

// expect reads until a text has come.
func expect(t *testing.T, from io.ReadCloser, text string) {
	t.Helper()
	defer time.AfterFunc(20*time.Second, func() { _ = from.Close() }).Stop()
	for got, b := "", make([]byte, 1); !strings.HasSuffix(got, text); got += string(b) {
		if _, err := io.ReadFull(from, b); err != nil {
			t.Fatalf("got %q, want %q: %v", got, text, err)
		}
	}
}

func TestTerminal(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.group("group"), r.shell("parent-image", "sleep 1000"))
	const command = "tty >/dev/stderr; stty size </dev/tty; read x; stty size; echo got $x; exec sleep 1000"
	for _, s := range []containerizer.Spec{
		r.shell("plain", command), r.shell("image", command), r.nested("group", "nested", command), debug("parent-image", "debug", command),
	} {
		s.User, s.Terminal = "nobody", &containerizer.Terminal{Rows: 24, Columns: 80}
		pid := r.launch(s)
		if !s.Debug {
			r.restart()
		}
		in, out := r.input(s.ID), r.output(s.ID, true).Stdout
		expect(t, out, "/dev/pts/0\r\n24 80\r\n")
		if err := errors.Join(in.Resize(containerizer.Terminal{}), in.Resize(containerizer.Terminal{Rows: 65535, Columns: 65535}),
			in.Resize(containerizer.Terminal{Rows: 50, Columns: 132})); err != nil {
			t.Fatal(err)
		}
		io.WriteString(in, "this\n")
		expect(t, out, "this\r\n50 132\r\ngot this\r\n")
		until(t, "Ctrl-C", func() bool { io.WriteString(in, "\x03"); return !alive(pid) })
		if status := r.end(s.ID); status != 2 && status != 130<<8 {
			t.Errorf("%s: status %d", s.ID, status)
		}
	}
	unread := r.shell("unread", "seq 100000")
	unread.Terminal = &containerizer.Terminal{}
	if _, stdout, _ := r.runToEnd(unread); strings.Count(stdout, "\r\n") != 100000 {
		t.Errorf("%d lines", strings.Count(stdout, "\r\n"))
	}
}

// The runtime must not poll a terminal together with its connections, because a task can make that wait. Long input still arrives in full, and a
// write to a full terminal ends when the client goes away.
func TestTerminalIsNotPolled(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.shell("long", "stty raw -echo; echo ready; head -c 1000000 | wc -c; exec sleep 1000")
	s.Terminal = &containerizer.Terminal{}
	r.launch(s)
	in, out := r.input(s.ID), r.output(s.ID, true).Stdout
	expect(t, out, "ready\n")
	if name := polledTerminal(r.c.(*agent).runtime().Status().PID); name != "" {
		t.Errorf("the runtime polls %s", name)
	}
	if _, err := in.Write(make([]byte, 1_000_000)); err != nil {
		t.Fatal(err)
	}
	expect(t, out, "1000000\n")
	time.AfterFunc(100*time.Millisecond, func() { _ = in.Close() })
	if _, err := in.Write(make([]byte, 1_000_000)); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a write that nobody reads: %v", err)
	}
}

// polledTerminal returns the name of a terminal that is in one of a process's epoll sets, or "".
func polledTerminal(pid int) string {
	files, _ := filepath.Glob("/proc/" + itoa(pid) + "/fdinfo/*")
	entry := regexp.MustCompile(`tfd: +(\d+)`)
	for _, file := range files {
		info, _ := os.ReadFile(file)
		for _, m := range entry.FindAllStringSubmatch(string(info), -1) {
			if name, _ := os.Readlink("/proc/" + itoa(pid) + "/fd/" + m[1]); strings.HasSuffix(name, "ptmx") {
				return name
			}
		}
	}
	return ""
}

func TestAttach(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.shell("cat", "cat; echo end >&2")
	s.Stdin = true
	r.launch(s, r.shell("deaf", "rm stderr; ln -s /etc/shadow stderr; echo ready; sleep 1000"))
	in := r.input("cat")
	for id, wanted := range map[string]error{"cat": containerizer.ErrAttached, "deaf": containerizer.ErrNoInput, "none": containerizer.ErrUnknownContainer} {
		if _, err := r.c.Input(t.Context(), id); !errors.Is(err, wanted) {
			t.Errorf("%s: %v", id, err)
		}
	}
	io.WriteString(in, "one\n")
	r.awaitOutput("cat", "one\n")
	in.Close()
	r.restart()
	clients := map[string]containerizer.Output{"one\ntwo\nend\n": r.output("cat", true), "two\nend\n": r.output("cat", false)}
	in = r.input("cat")
	io.WriteString(in, "two\n")
	if err := in.End(); err != nil || r.end("cat") != 0 {
		t.Error(err)
	}
	for wanted, out := range clients {
		if got, err := io.ReadAll(io.MultiReader(out.Stdout, out.Stderr)); err != nil || string(got) != wanted {
			t.Errorf("got %q, %v; want %q", got, err, wanted)
		}
	}
	r.awaitOutput("deaf", "ready")
	if _, err := r.c.Output(t.Context(), "deaf", true); err == nil {
		t.Error("a link was followed")
	}
}

// A task can rename any file in its sandbox, including one that it can't read.
func TestAttachToFileOfRoot(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	s := r.shell("task", "read x; mv secret stderr; echo ready; read x")
	s.User, s.Stdin = "nobody", true
	r.launch(s)
	if err := os.WriteFile(filepath.Join(s.Sandbox, "secret"), []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	in, early := r.input("task"), r.output("task", false)
	io.WriteString(in, "\n")
	r.awaitOutput("task", "ready")
	if _, err := r.c.Output(t.Context(), "task", false); !errors.Is(err, plainfile.ErrNotOwn) {
		t.Errorf("attach: %v", err)
	}
	io.WriteString(in, "\n")
	r.end("task")
	if got, _ := io.ReadAll(early.Stderr); len(got) > 0 {
		t.Errorf("a client that was already attached gets %q", got)
	}
}

func TestSessionLosesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("task", "sleep 1000"), debug("task", "cat", "setsid sleep 1000 & cat"), debug("task", "quick", "echo quick"))
	sent, in := make([]byte, 8<<20), r.input("cat")
	rand.Read(sent)
	go func() { _, _ = in.Write(sent); _ = in.End() }()
	if got, err := io.ReadAll(r.output("cat", false).Stdout); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	r.end("quick")
	expect(t, r.output("quick", false).Stdout, "quick\n")
	if _, err := r.c.Output(t.Context(), "cat", false); !errors.Is(err, containerizer.ErrAttached) {
		t.Error(err)
	}
}

func TestRotation(t *testing.T) {
	t.Parallel()
	const size = 50000
	r := withNames(t, func(c *launcher.Config) { c.Rotation = isolator.Rotation{Size: size, Files: 3} })
	r.launch(r.group("group"))
	var lines strings.Builder
	for n := range 30000 {
		lines.WriteString(itoa(n+1) + "\n")
	}
	const command = "seq 30000 >/dev/stdout; seq 100000 >&2"
	for _, s := range []containerizer.Spec{r.shell("plain", command), r.shell("image", command), r.nested("group", "nested-image", command)} {
		s.User = "nobody"
		r.launch(s)
		followed, err := io.ReadAll(r.output(s.ID, true).Stdout)
		r.end(s.ID)
		kept := r.read(s.ID, "stdout.3") + r.read(s.ID, "stdout.2") + r.read(s.ID, "stdout.1") + r.read(s.ID, "stdout")
		if err != nil || string(followed) != lines.String() || kept != lines.String() {
			t.Errorf("%s: of %d bytes, %d came and %d were kept: %v", s.ID, lines.Len(), len(followed), len(kept), err)
		}
		files, _ := filepath.Glob(r.sandbox(s.ID) + "/stderr*")
		for _, f := range files {
			if info, err := os.Stat(f); err != nil || info.Size() > size {
				t.Errorf("%s is too large: %v", f, err)
			}
		}
		if len(files) != 4 || !strings.HasSuffix(r.read(s.ID, "stderr"), "\n100000\n") {
			t.Errorf("%s: %v", s.ID, files)
		}
	}
	stubborn := r.shell("stubborn", "chmod 500 .; seq 100000")
	stubborn.User = "nobody"
	if _, stdout, _ := r.runToEnd(stubborn); len(stdout) > size || !strings.HasSuffix(stdout, "\n100000\n") {
		t.Errorf("a task that prevents rotation has %d bytes", len(stdout))
	}
}

// Output and input work by name, although the agent has sockets. A command notices when its client is gone.
func TestSessionHasPipes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	task := r.shell("task", "sleep 1000")
	task.User = "nobody"
	r.launch(task)
	r.launch(debug("task", "session", "head -n 1 /dev/stdin >/dev/stderr; exec yes >/dev/stdout"))
	out := r.output("session", false)
	io.WriteString(r.input("session"), "by name\n")
	expect(t, out.Stderr, "by name\n")
	expect(t, out.Stdout, "y\n")
	out.Stdout.Close()
	if status := r.end("session"); status != int(syscall.SIGPIPE) {
		t.Errorf("status %d", status)
	}
}

// lendPage puts a byte of its own memory into its output, and changes it once mezzo-init has taken it.
const lendPage = `exec /usr/bin/python3 -Sc '
import ctypes, fcntl, termios, time
page = ctypes.create_string_buffer(b"a")
ctypes.CDLL(None).vmsplice(1, (ctypes.c_size_t * 2)(ctypes.addressof(page), 1), 1, 0)
while fcntl.ioctl(1, termios.FIONREAD, bytes(4)) != bytes(4): time.sleep(0.01)
page.value = b"b"'`

// Unread output must be a copy. Otherwise, each byte could keep a huge page in use after its task has ended.
func TestUnreadOutputKeepsNoPages(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.shell("task", "sleep 1000"), debug("task", "session", lendPage))
	out := r.output("session", false)
	r.end("session")
	if got, err := io.ReadAll(out.Stdout); err != nil || string(got) != "a" {
		t.Errorf("got %q, %v", got, err)
	}
}

// lockStreams locks its input and output for good: splice keeps a pipe locked while it waits for room in a socket.
const lockStreams = `exec /usr/bin/python3 -Sc '
import os, socket, stat, time
full, unread = socket.socketpair()
try:
	while True: full.send(bytes(4096), socket.MSG_DONTWAIT)
except BlockingIOError: pass
pipes = [os.open(f"/dev/fd/{n}", os.O_RDWR) for n in range(3) if stat.S_ISFIFO(os.fstat(n).st_mode)]
for pipe in pipes:
	if os.fork() == 0:
		os.setsid()
		while True: os.write(pipe, b"x"); os.splice(pipe, full.fileno(), 1)
with open(f"pipes{os.getpid()}", "w") as f: f.write("".join(os.readlink(f"/proc/self/fd/{p}") + "\n" for p in pipes))
time.sleep(1000)'`

// The agent has none of the pipes that a task can lock, so it can end, and the next one can kill the task.
func TestLockedStreams(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	task := r.shell("task", lockStreams)
	task.Stdin = true
	r.launch(task)
	r.launch(debug("task", "session", lockStreams))
	inputs, out := []containerizer.Input{r.input("task"), r.input("session")}, r.output("session", false)
	var pipes []string
	until(t, "the locks", func() bool {
		lists, _ := filepath.Glob(r.sandbox("task") + "/pipes*")
		pipes = nil
		for _, list := range lists {
			pipes = append(pipes, strings.Fields(r.read("task", filepath.Base(list)))...)
		}
		return len(pipes) == 6
	})
	open, _ := filepath.Glob("/proc/self/fd/*")
	for _, fd := range open {
		if file, _ := os.Readlink(fd); slices.Contains(pipes, file) {
			t.Errorf("the agent has %s", file)
		}
	}
	if t.Failed() {
		r.c.Destroy(t.Context(), "task") // or the test would hang
	}
	for _, in := range inputs {
		io.WriteString(in, "input\n")
		in.Close()
	}
	out.Stdout.Close()
	out.Stderr.Close()
	r.restart()
}
