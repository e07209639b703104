package cluster

import (
	"runtime"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

// Stretch returns a function that lengthens a time limit on a busy machine. It measures the share of CPU time that processes
// outside the tests' PID namespace have taken since Stretch was called. For example, if they've taken half, the limit doubles.
func Stretch(t testing.TB) func(limit time.Duration) time.Duration {
	t.Helper()
	began, before := time.Now(), othersCPUTime(t)
	return func(limit time.Duration) time.Duration {
		t.Helper()
		const most = 0.9 // cap the share, so that the limit stays finite and a test can still time out
		taken := (othersCPUTime(t) - before) / (time.Since(began).Seconds() * float64(runtime.NumCPU()))
		return time.Duration(float64(limit) / (1 - min(max(taken, 0), most)))
	}
}

// othersCPUTime returns the CPU seconds used by processes that aren't visible in this PID namespace.
func othersCPUTime(t testing.TB) float64 {
	t.Helper()
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		t.Fatal(err)
	}
	machine, err := fs.Stat()
	if err != nil {
		t.Fatal(err)
	}
	visible, err := fs.AllProcs()
	if err != nil {
		t.Fatal(err)
	}
	const ticksPerSecond = 100
	seconds := machine.CPUTotal.User + machine.CPUTotal.Nice + machine.CPUTotal.System + machine.CPUTotal.SoftIRQ + machine.CPUTotal.Steal
	for _, p := range visible {
		if s, err := p.Stat(); err == nil { // on error, the process has ended, and its time counts toward its parent
			seconds -= s.CPUTime() + float64(s.CUTime+s.CSTime)/ticksPerSecond
		}
	}
	return seconds
}
