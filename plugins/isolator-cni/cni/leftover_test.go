//go:build linux

package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A task controls its environment, and reading those of all tasks would cost the plugin a lot. So only CNI plugins are examined.
func TestLeftoversAreNotTasks(t *testing.T) {
	t.Parallel()
	id := fmt.Sprint("leftover", os.Getpid())
	start := func(namespaces uintptr) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo; read line")
		cmd.Env, cmd.SysProcAttr = []string{"CNI_CONTAINERID=" + id}, &syscall.SysProcAttr{Cloneflags: namespaces}
		_, _ = cmd.StdinPipe() // it waits for as long as that is open
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		_, _ = out.Read(make([]byte, 1))
		return cmd
	}
	ended := func(cmd *exec.Cmd) bool {
		_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", cmd.Process.Pid))
		return err != nil
	}
	plugin, task := start(0), start(syscall.CLONE_NEWPID)
	if err := withOwnNamespaces(task.Process.Pid, func() error { return endLeftovers(t.Context(), id) }); err != nil {
		t.Fatal(err)
	}
	if !ended(plugin) || ended(task) {
		t.Errorf("CNI plugin ended: %v, task ended: %v; want only the first", ended(plugin), ended(task))
	}
}

// withOwnNamespaces calls f on a thread where the process appears to be in the test's own namespaces. That misleads any code that reads
// its namespace links, which the plugin must not do, because a task can make those reads hang.
func withOwnNamespaces(pid int, f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if syscall.Gettid() == os.Getpid() { // the first thread never ends, and /proc/self describes it
			defer runtime.UnlockOSThread()
			done <- withOwnNamespaces(pid, f)
			return
		}
		err := syscall.Unshare(syscall.CLONE_NEWNS)
		if err == nil {
			err = syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SLAVE, "")
		}
		if err == nil {
			err = syscall.Mount("/proc/self/ns", fmt.Sprintf("/proc/%d/ns", pid), "", syscall.MS_BIND, "")
		}
		done <- errors.Join(err, f())
	}()
	return <-done
}

// After an interrupted connection, a container waits for its own principal's searches, but not for other principals'.
func TestSearchesTakeTurns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	done, err := f.i.searching.Take(t.Context(), "mallory", searchesAtOnce)
	if err != nil {
		t.Fatal(err)
	}
	defer done()
	c := isolator.Container{ID: "searched", Instance: f.instance}
	if err := f.i.disconnectAll(t.Context(), c, &record{Principal: "shop"}); err != nil {
		t.Error(err)
	}
	ended, stop := context.WithCancel(t.Context())
	stop()
	if err := f.i.disconnectAll(ended, c, &record{Principal: "mallory"}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want it to wait", err)
	}
}
