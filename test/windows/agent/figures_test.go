//go:build windows

package agent

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var launches = flag.Int("launches", 1, "how many tasks TestFigures measures")

// TestFigures measures an idle agent's memory, and launches beside bare calls of CreateProcess. To get figures under Wine, run:
//
//	scripts/windows test/windows/agent -run TestFigures -launches 7 -count 8
func TestFigures(t *testing.T) {
	r := start(t, cluster.Site{})
	var counters struct { // PROCESS_MEMORY_COUNTERS
		_             [2]uint32
		_, workingSet uintptr
		_             [4]uintptr
		private, _    uintptr
	}
	memoryInfo := windows.NewLazySystemDLL("kernel32.dll").NewProc("K32GetProcessMemoryInfo")
	if ok, _, err := memoryInfo.Call(uintptr(r.a.Handle), uintptr(unsafe.Pointer(&counters)), unsafe.Sizeof(counters)); ok == 0 {
		t.Fatal(err)
	}
	metrics := cluster.Ask(t, http.MethodGet, r.a.Address, "/metrics", "", nil).Body
	var taken, returned, threads float64
	for line := range strings.Lines(metrics) {
		_, _ = fmt.Sscanf(line, "go_memstats_sys_bytes %g", &taken) // each matches one line
		_, _ = fmt.Sscanf(line, "go_memstats_heap_released_bytes %g", &returned)
		_, _ = fmt.Sscanf(line, "go_threads %g", &threads)
	}
	if threads == 0 || threads >= 64 {
		t.Errorf("the idle agent has %g threads", threads)
	}
	if strings.Contains(cluster.Ask(t, http.MethodGet, r.a.Address, "/debug/pprof/goroutine?debug=1", "", nil).Body, "os/signal.loop") {
		t.Error("a thread waits for signals")
	}
	// Wine's working set also has Wine itself, and the parts of the program that Linux has mapped although they weren't used.
	if cluster.UnderWine() && counters.private > 40<<20 || !cluster.UnderWine() && counters.workingSet > 40<<20 {
		t.Error("the idle agent takes more than 40 MiB")
	}
	// Most of that working set is the program. selftest.ps1 builds it with symbols, so it's larger there.
	if program, err := os.Stat(cluster.Path(t, "mezzo-agent")); err != nil {
		t.Error(err)
	} else if cluster.UnderWine() && program.Size() > 27<<20 {
		t.Errorf("mezzo-agent.exe has %d MiB: see docs/design/plugins.md for what makes it grow", program.Size()>>20)
	}
	t.Logf("the idle agent: a working set of %.1f MiB, %.1f MiB of private memory, and %.1f MiB that Go has allocated",
		float64(counters.workingSet)/(1<<20), float64(counters.private)/(1<<20), (taken-returned)/(1<<20))

	var tasks, bare, withConsole []time.Duration
	for i := range *launches { // in turns, so that a busy machine slows all down alike
		id, offer := fmt.Sprint(i), r.WholeOffer(4)
		began := time.Now()
		if err := r.Accept(offer, cluster.Shell(id, "rem")); err != nil {
			t.Fatal(err)
		}
		ended := r.End(id, "STARTING RUNNING FINISHED").GetTimestamp()
		tasks = append(tasks, time.UnixMicro(int64(ended*1e6)).Sub(began))
		bare, withConsole = append(bare, createProcess(t, 0)), append(withConsole, createProcess(t, windows.CREATE_NO_WINDOW))
	}
	t.Logf("medians: from ACCEPT to TASK_FINISHED %v, CreateProcess until the end %v, the same with a console %v",
		median(tasks), median(bare), median(withConsole))
}

func createProcess(t *testing.T, flags uint32) time.Duration {
	t.Helper()
	cmd := exec.Command("cmd", "/d", "/c", "rem")
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: flags}
	began := time.Now()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2].Round(100 * time.Microsecond)
}
