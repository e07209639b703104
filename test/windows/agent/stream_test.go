//go:build windows

package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// printLikeMSYS prints the way Cygwin and MSYS programs do. They treat a handle without FILE_WRITE_DATA as read-only.
func printLikeMSYS(text string) {
	const fileAccessInformation = 8
	for _, f := range []*os.File{os.Stdout, os.Stderr} {
		var access uint32
		err := windows.NtQueryInformationFile(windows.Handle(f.Fd()), &windows.IO_STATUS_BLOCK{},
			(*byte)(unsafe.Pointer(&access)), uint32(unsafe.Sizeof(access)), fileAccessInformation)
		if err != nil || access&windows.FILE_WRITE_DATA == 0 {
			fmt.Fprintln(os.Stderr, "write error: Bad file descriptor", err)
			os.Exit(1)
		}
		fmt.Fprintln(f, text)
	}
}

// relay watches a folder for files named "0", "1" and so on. It prints each file to stderr as it appears.
func relay(folder string) {
	for n := 0; ; time.Sleep(50 * time.Millisecond) {
		if text, _ := os.ReadFile(filepath.Join(folder, fmt.Sprint(n))); strings.HasSuffix(string(text), "\n") {
			_, _ = os.Stderr.Write(text)
			n++
		}
	}
}

// checking gives a task a check that runs once.
func checking(line string) cluster.Change {
	return cluster.Check(&mesos.CheckInfo{
		Type: mesos.CheckInfo_COMMAND.Enum(), IntervalSeconds: new(3600.0),
		Command: &mesos.CheckInfo_Command{Command: &mesos.CommandInfo{Value: &line}},
	})
}

// MSYS programs, such as Git for Windows, can write to stdout and stderr when run by a task, a check or `mezzo exec`.
func TestMSYSPrints(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{})
	r.launch(cluster.Shell("git", acting("msys task")+" & "+acting("polite"), roomy, checking(acting("msys check"))))
	expect(t, "the check's exit code", r.AwaitCheck("git").GetCommand().GetExitCode(), 0)
	until(t, "the task and its check have printed", func() bool {
		return r.stdout("git") != "" && strings.Count(r.SandboxFile(r.a, "git", "stderr"), "\n") >= 3
	})
	contains(t, r.stdout("git"), "task")
	contains(t, r.SandboxFile(r.a, "git", "stderr"), "task\n", "check\ncheck\n")
	expect(t, "mezzo exec", r.c.Mezzo("exec", "git", "--", self, actArg, "msys", "visitor").Stdout, "visitor\n")
}

// Text that other processes append to a task's output file isn't overwritten, and counts toward the file's size limit.
// This holds both before and after a rotation.
func TestOutputIsShared(t *testing.T) {
	t.Parallel()
	r, orders := start(t, cluster.Site{Agent: `max_output_size = "1MiB"`}), cluster.Folder(t)
	r.launch(actor("shared", "relay", orders))
	r.Await("shared", mesos.TaskState_TASK_RUNNING)
	found, _ := filepath.Glob(filepath.Join(r.a.WorkDir(), `slaves\*\frameworks\*\executors\shared\runs\*-*\stderr`))
	if len(found) != 1 {
		t.Fatalf("found %q", found)
	}
	stderr := func() string { return r.SandboxFile(r.a, "shared", "stderr") }
	long := strings.Repeat("x", 1<<20-len("task 0\n")-1) + "\n"
	for n, other := range []string{long, "other\n", ""} {
		line := fmt.Sprintln("task", n)
		cluster.Write(t, orders, fmt.Sprint(n), line)
		until(t, "the task prints", func() bool { return strings.Contains(stderr(), line) })
		appendTo(t, found[0], other)
	}
	expect(t, "the newer file", fmt.Sprintf("%.100s", stderr()), "task 1\nother\ntask 2\n")
	expect(t, "the older file is whole", r.SandboxFile(r.a, "shared", "stderr.1") == "task 0\n"+long, true)
}

func appendTo(t *testing.T, path, text string) {
	t.Helper()
	root, err := os.OpenRoot(filepath.Dir(path)) // os.Root opens files with the same sharing mode as the agent
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	f, err := root.OpenFile(filepath.Base(path), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
}
