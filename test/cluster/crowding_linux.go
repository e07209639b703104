package cluster

import (
	"runtime"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

// Stretch begins to measure how much of the CPUs goes to processes outside of the tests' PID namespace. The function that it returns
// lengthens a time limit by that much: if they have taken half since, it doubles the limit. On an idle machine, it changes nothing.
func Stretch(t testing.TB) func(limit time.Duration) time.Duration {
	t.Helper()
	began, before := time.Now(), othersCPUTime(t)
	return func(limit time.Duration) time.Duration {
		t.Helper()
		const most = 0.9 // so that a test can still fail
		taken := (othersCPUTime(t) - before) / (time.Since(began).Seconds() * float64(runtime.NumCPU()))
		return time.Duration(float64(limit) / (1 - min(max(taken, 0), most)))
	}
}

// othersCPUTime returns the machine's CPU time, less that of the processes that are visible here, in seconds.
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
		if s, err := p.Stat(); err == nil { // otherwise it has ended, and counts for its parent
			seconds -= s.CPUTime() + float64(s.CUTime+s.CSTime)/ticksPerSecond
		}
	}
	return seconds
}
