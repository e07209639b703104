//go:build windows

package agent

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// printHeap prints to stderr how large the heap of the process's desktop is.
func printHeap() {
	const heapSize = 5 // UOI_HEAPSIZE
	user32 := windows.NewLazySystemDLL("user32.dll")
	desktop, _, _ := user32.NewProc("GetThreadDesktop").Call(uintptr(windows.GetCurrentThreadId()))
	var size uint32
	_, _, _ = user32.NewProc("GetUserObjectInformationW").Call(desktop, heapSize, uintptr(unsafe.Pointer(&size)), unsafe.Sizeof(size), 0)
	fmt.Fprintln(os.Stderr, size, "KB")
}

// The desktop that Windows gives services has heap space for only about 100 consoles, so tasks and checks run on a desktop
// with a larger heap. Ctrl-C still reaches them there, even after the agent restarts.
func TestServiceDesktop(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Site{Service: true})
	r.launch(cluster.Program("task", []string{self, actArg, "heap", "polite"}, roomy, checking(acting("heap"))))
	r.process("task")
	stderr := func() string { return r.SandboxFile(r.a, "task", "stderr") }
	until(t, "the task and its check have printed", func() bool { return strings.Count(stderr(), "KB\n") == 2 })
	expect(t, "their heaps", stderr(), "20480 KB\n20480 KB\n")

	r.a.Stop()
	r.c.Restart()
	r.Kill("task", time.Hour)
	r.ended("task")
	contains(t, r.stdout("task"), "interrupted")
}
